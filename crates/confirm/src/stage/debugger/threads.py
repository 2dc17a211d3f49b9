"""Lists and selects threads by where they are in the user's code."""

import contextlib
import re
from typing import Iterator, List, Optional

import gdb

from .console import Command, add_hook, printable, say, selected_thread, set_notifications
from .frames import Owner, frame_at, frames, is_runtime, is_site, owner, source_of, user_frame
from .guide import Line

# Threads that are listed at a stop; `info threads` has all.
LISTED_THREADS = 12


def threads_of(inferior: gdb.Inferior) -> List[gdb.InferiorThread]:
    return sorted(inferior.threads(), key=lambda thread: thread.num)


def number(thread: gdb.InferiorThread) -> int:
    """The thread's number in reports, which count threads from 0 in order of creation."""
    return thread.num - 1


def thread_id(thread: gdb.InferiorThread) -> str:
    return "%d.%d" % (thread.inferior.num, thread.num) if len(gdb.inferiors()) > 1 else str(thread.num)


def place(frame: gdb.Frame) -> str:
    source, name = source_of(frame), frame.name() or "??"
    return "%s:%d in %s" % (source.filename, frame.find_sal().line, name) if source else name


@contextlib.contextmanager
def selection_kept() -> Iterator[gdb.InferiorThread]:
    thread, frame = gdb.selected_thread(), gdb.selected_frame()
    try:
        yield thread
    finally:
        thread.switch()
        frame.select()


def list_threads() -> None:
    """Says where the threads are that have a frame of the user's code."""
    listed = 0
    with selection_kept():
        for thread in threads_of(gdb.selected_inferior()):
            thread.switch()
            frame = user_frame()
            if owner(frame) > Owner.DEPENDENCY:
                continue
            if listed == LISTED_THREADS:
                return say("`info threads` lists the other threads")
            listed += 1
            what = "about to access memory at" if any(map(is_site, frames())) else "at"
            say("T%d (gdb thread %s) %s %s" % (number(thread), thread_id(thread), what, place(frame)))


def show_user_frame(wanted: Optional[Line] = None) -> None:
    (frame_at(wanted) or user_frame()).select()
    gdb.execute("frame")


def info_threads(argument: str) -> None:
    """List the threads, each with its innermost frame in your code.
Usage: info threads [ID]..."""
    if selected_thread() is None:
        return print("No threads.")
    ids = [word for word in argument.split() if not word.startswith("-")]
    print("  %-5s %-6s %-17s %s" % ("Id", "Thread", "Name", "Frame"))
    with selection_kept() as selected:
        for thread in (thread for inferior in gdb.inferiors() for thread in threads_of(inferior)):
            if not ids or any(is_named(thread, word) for word in ids):
                thread.switch()
                mark = "*" if thread == selected else " "
                row = (mark, thread_id(thread), number(thread), '"%s"' % (thread.name or ""), place(user_frame()))
                print(printable("%s %-5s T%-5d %-17s %s" % row))


def is_named(thread: gdb.InferiorThread, word: str) -> bool:
    """Whether an id such as `2`, `1.2`, `2-4` or `1.*` includes the thread."""
    match = re.fullmatch(r"(?:(\d+)\.)?(?:\*|(\d+)(?:-(\d+))?)", word)
    if not match:
        raise gdb.GdbError("Invalid thread ID: " + word)
    inferior, first, last = match.groups()
    in_range = first is None or int(first) <= thread.num <= int(last or first)
    return in_range and int(inferior or gdb.selected_inferior().num) == thread.inferior.num


class ThreadSwitch:
    """Has `thread N` select and print the user's frame instead of the runtime's."""

    previous: Optional[gdb.InferiorThread] = None

    def before(self) -> None:
        self.previous = selected_thread()
        set_notifications(False)

    def after(self) -> None:
        set_notifications(True)
        thread = selected_thread()
        if thread is not None and thread != self.previous:
            print("[Switching to thread %s (T%d)]" % (thread_id(thread), number(thread)))
            show_user_frame()
        # Naming the current thread selects its innermost frame, which gdb prints without a notification.
        elif thread is not None and is_runtime(gdb.selected_frame()):
            show_user_frame()


def install() -> None:
    Command("info threads", info_threads, gdb.COMMAND_STATUS)
    switch = ThreadSwitch()
    add_hook("hook-thread", switch.before)
    add_hook("hookpost-thread", switch.after)
    # A command that fails does not get to its second hook.
    gdb.events.before_prompt.connect(lambda: set_notifications(True))
