"""Runs the program to the finding, and adds the `deadheat` commands, which run it again to another stop.

Children of the program are debugged too, since the finding may be in one.
"""

import os
import shlex
import shutil
from typing import Dict, Optional

import gdb

from . import frames, stepping, threads
from .console import Command, add_hook, execute_quietly, say, selected_thread
from .frames import exit_status, frame_at, register, user_frame
from .guide import DECISIVE, END, STEPS, STOPS, TITLE, Stop, run_file

STUCK_STATUS = 66
TGKILL = 234
# Everything that the tool writes into a new record file lies in these first bytes.
RECORD_HEADER = 1 << 16
SETTINGS = [
    "set confirm off",
    "set pagination off",
    "set breakpoint pending on",
    "set print thread-events off",
    "set print inferior-events off",
    "set startup-with-shell on",
    "set detach-on-fork off",
    "set schedule-multiple on",
    "unset environment LINES",
    "unset environment COLUMNS",
    "set environment DEADHEAT_DEBUGGER 1",
    "handle SIGTRAP stop print nopass",
]


def silent_catchpoint(event: str) -> gdb.Breakpoint:
    gdb.execute("catch " + event, to_string=True)
    catchpoint = gdb.breakpoints()[-1]
    catchpoint.silent = True
    return catchpoint


def steps() -> Dict[int, int]:
    if not STEPS:
        raise gdb.GdbError("This replay has no trace. Tokens have none, nor do findings of older versions.")
    return STEPS


class Session:
    def __init__(self) -> None:
        with open(run_file("record"), "rb") as record:
            self.header = record.read(RECORD_HEADER)
        self.record_size = os.path.getsize(run_file("record"))
        self.program = gdb.selected_inferior().progspace.filename
        self.index = DECISIVE
        self.signal: Optional[str] = None
        self.exit = silent_catchpoint("syscall exit_group")
        # Exists while the program is on its way to a stop.
        self.trap: Optional[gdb.Breakpoint] = None
        gdb.events.stop.connect(self.stopped)

    def reset_files(self) -> None:
        shutil.copyfile(run_file("plan-%d" % self.index), run_file("plan"))
        os.remove(run_file("record"))
        with open(run_file("record"), "wb") as record:
            record.write(self.header)
            record.truncate(self.record_size)
        shutil.rmtree(run_file("tmp"), ignore_errors=True)
        os.makedirs(run_file("tmp"), exist_ok=True)

    def stopped(self, event: object) -> None:
        """Shows the user's frame where a signal or a deadlock has stopped the program somewhere else."""
        caught = getattr(event, "breakpoints", ())
        self.signal = "SIGTRAP" if self.trap in caught else getattr(event, "stop_signal", None)
        if self.trap is not None or selected_thread() is None:
            return
        if self.exit in caught:
            self.arrive(STOPS[END])
        # gdb names no signal for the runtime's SIGTRAP, which the user's own `run` comes to.
        elif not self.signal and not caught and register("orig_rax") == TGKILL:
            self.signal = "SIGTRAP"
            self.arrive(STOPS[self.index])
        elif self.signal and user_frame() != gdb.newest_frame():
            threads.show_user_frame()

    def is_there(self, stop: Stop) -> bool:
        if self.signal == "SIGTRAP":
            return stop.trigger != "freed-use" or stop.frame is None or frame_at(stop.frame) is not None
        return bool(self.signal) or gdb.selected_inferior().num == 1 or exit_status() in (None, STUCK_STATUS)

    def run_to(self, stop: Stop) -> bool:
        """Starts the program again. Returns whether it is still alive."""
        for inferior in gdb.inferiors():
            if inferior.pid:
                execute_quietly("kill inferiors %d" % inferior.num)
        execute_quietly("inferior 1")
        for inferior in gdb.inferiors():
            if inferior.num != 1:
                execute_quietly("remove-inferiors %d" % inferior.num)
        if gdb.selected_inferior().progspace.filename != self.program:
            execute_quietly("file " + shlex.quote(self.program))
        execute_quietly("run")
        while True:
            alive = [inferior for inferior in gdb.inferiors() if inferior.pid]
            if not alive:
                return False
            if not gdb.selected_inferior().pid:
                alive[0].threads()[0].switch()
            elif self.is_there(stop):
                return True
            execute_quietly("continue")

    def go(self, index: int) -> None:
        self.index, stop = index, STOPS[index]
        own = [breakpoint for breakpoint in gdb.breakpoints() if breakpoint.enabled and breakpoint != self.exit]
        for breakpoint in own:
            breakpoint.enabled = False
        # The user's `delete` removes it too.
        if not self.exit.is_valid():
            self.exit = silent_catchpoint("syscall exit_group")
        self.exit.enabled = True
        self.exit.condition = None
        self.trap = silent_catchpoint("signal SIGTRAP")
        # gdb's own breakpoints raise it too.
        self.trap.condition = "$orig_rax == %d" % TGKILL
        try:
            is_alive = self.run_to(stop)
        finally:
            self.trap.delete()
            self.trap = None
            for breakpoint in own:
                if breakpoint.is_valid():
                    breakpoint.enabled = True
            # From here on the program exits without a stop, unless it is stuck.
            self.exit.condition = "$rdi == %d" % STUCK_STATUS
        if not is_alive:
            return say("the program ended and did not stop")
        is_fault = self.signal and stop.trigger == "freed-use"
        if self.signal != "SIGTRAP" and stop.trigger != "end" and not is_fault:
            say("this run did not get to the recorded stop; if the program changes files, restore them")
            stop = STOPS[END]._replace(lines=[])
        self.arrive(stop)

    def arrive(self, stop: Stop) -> None:
        for line in stop.lines:
            say(line)
        if self.signal not in (None, "SIGTRAP"):
            say("the program received %s" % self.signal)
        elif self.signal is None and exit_status() not in (None, STUCK_STATUS):
            say("the program is about to exit with status %s" % exit_status())
        for thread in gdb.selected_inferior().threads():
            if threads.number(thread) == stop.thread:
                thread.switch()
        threads.list_threads()
        threads.show_user_frame(stop.frame)

    def step(self, argument: str) -> None:
        """Run the program again and stop before step N of the trace.
Usage: deadheat step N"""
        index = steps().get(int(argument) if argument.isdecimal() else 0)
        if index is None:
            raise gdb.GdbError("Name a step of the trace; `deadheat trace` lists them.")
        self.go(index)

    def forward(self, argument: str) -> None:
        """Run the program again and stop before the next step of the trace."""
        later = [index for step, index in steps().items() if step > (STOPS[self.index].step or 0)]
        self.go(later[0] if later and self.index != END else END)

    def back(self, argument: str) -> None:
        """Run the program again and stop before the previous step of the trace."""
        current = STOPS[self.index].step
        earlier = [index for step, index in steps().items() if current is None or step < current]
        if not earlier:
            raise gdb.GdbError("This is the first step of the trace.")
        self.go(earlier[-1])

    def finding(self, argument: str) -> None:
        """Run the program again and stop at the decisive step."""
        self.go(DECISIVE)

    def end(self, argument: str) -> None:
        """Run the program again and stop where it crashes, exits or is stuck."""
        self.go(END)

    def trace(self, argument: str) -> None:
        """List the steps of the trace."""
        for step, index in steps().items():
            print(("=> " if step == STOPS[self.index].step else "   ") + STOPS[index].lines[0])


class Prefix(gdb.Command):
    """Move through the trace of a deadheat finding."""

    def invoke(self, argument: str, from_tty: bool) -> None:
        gdb.execute("help deadheat")


def main() -> None:
    for setting in SETTINGS:
        gdb.execute(setting, to_string=True)
    frames.install()
    stepping.install()
    threads.install()
    session = Session()
    add_hook("hook-run", session.reset_files)
    Prefix("deadheat", gdb.COMMAND_RUNNING, prefix=True)
    for action in [session.step, session.forward, session.back, session.finding, session.end, session.trace]:
        Command("deadheat " + action.__name__, action)
    if TITLE:
        say(TITLE)
    session.go(DECISIVE)
    if STEPS:
        say("`deadheat trace` lists the steps, and `deadheat step N` goes to one; `help deadheat` has more")
