"""Makes `next` and `step` work on the user's lines, also where the thread is stopped inside the runtime.

An enabled site jumps to a stub without symbols or unwind information (`runtime/src/site/stub.rs`). The unwinder here
presents the jump as a call, which gdb steps over.
"""

import struct
from typing import NamedTuple, Optional

import gdb
import gdb.unwinder

from .console import add_hook, execute_quietly, say, selected_thread
from .frames import Owner, exit_status, frames, is_runtime, is_site, owner, register, source_of, user_frame
from .threads import number, selection_kept, show_user_frame

STUB_START = bytes.fromhex("488d642480 57")  # lea rsp, [rsp - 128]; push rdi
STUB_END = bytes.fromhex("488da42480000000 e9")  # lea rsp, [rsp + 128]; jmp
STUB_SIZE = 192
# From the program's stack pointer down to the address in the stub to which the handler returns.
STUB_STACK = 160
REGISTERS = "rax rbx rcx rdx rsi rdi rbp rsp r8 r9 r10 r11 r12 r13 r14 r15".split()


class FrameId(NamedTuple):
    sp: gdb.Value
    pc: gdb.Value


def read(address: int, length: int) -> bytes:
    try:
        return bytes(gdb.selected_inferior().read_memory(address, length))
    except gdb.MemoryError:
        return b""


def stub_exit(address: int) -> Optional[int]:
    """Where the program goes on after the stub that contains this address."""
    for at in range(address, address + STUB_SIZE):
        code = read(at, len(STUB_END) + 4)
        if code.startswith(STUB_END):
            return at + len(code) + int.from_bytes(code[-4:], "little", signed=True)
    return None


class StubUnwinder:
    name = "deadheat"
    enabled = True

    def __call__(self, pending: "gdb.PendingFrame") -> "Optional[gdb.UnwindInfo]":
        pc = pending.read_register("rip")
        back = stub_exit(int(pc)) if read(int(pc), len(STUB_START)) == STUB_START else None
        if back is None:
            return None
        info = pending.create_unwind_info(FrameId(pending.read_register("rsp"), pc))
        for name in REGISTERS:
            info.add_saved_register(name, pending.read_register(name))
        info.add_saved_register("rip", gdb.Value(back).cast(pc.type))
        return info


def return_address(frame: gdb.Frame) -> int:
    """Where the frame goes on. Below a site, its pc lies inside the patched instruction instead."""
    callee = frame.newer()
    while callee is not None and callee.type() == gdb.INLINE_FRAME:
        callee = callee.newer()
    if callee is not None and is_site(callee):
        (in_stub,) = struct.unpack("<Q", read(int(frame.read_register("rsp")) - STUB_STACK, 8))
        return stub_exit(in_stub) or int(frame.pc())
    return int(frame.pc())


class Return(gdb.Breakpoint):
    """Stops the selected thread when it is back in a frame."""

    def __init__(self, frame: gdb.Frame) -> None:
        super().__init__("*%#x" % return_address(frame), internal=True)
        self.thread = gdb.selected_thread().global_num
        self.silent = True
        self.stack = int(frame.read_register("rsp"))
        self.reached = False

    def stop(self) -> bool:
        self.reached = register("rsp") >= self.stack
        return self.reached


def return_to(frame: gdb.Frame) -> bool:
    """Runs until the selected thread is back in the frame. Returns whether nothing stopped the program before."""
    back = Return(frame)
    try:
        output = execute_quietly("continue")
    finally:
        reached = back.reached
        back.delete()
    if not reached:
        gdb.write(output)
        return False
    while frame.is_valid() and frame != gdb.newest_frame() and gdb.newest_frame().type() == gdb.INLINE_FRAME:
        execute_quietly("finish")
    return True


def leave_runtime() -> None:
    if not is_runtime(gdb.newest_frame()):
        return
    frame = gdb.selected_frame() if source_of(gdb.selected_frame()) else user_frame()
    if not source_of(frame):
        return
    line = frame.find_sal().line
    # Only an error keeps gdb from going on with the command, so its message is what the command would print.
    if not return_to(frame):
        raise gdb.GdbError("The program %s before this line was finished." % ("stopped" if selected_thread() else "ended"))
    if gdb.newest_frame().find_sal().line != line:
        raise gdb.GdbError((gdb.execute("frame", to_string=True) or "\n").splitlines()[-1])


def is_at_exit() -> bool:
    with selection_kept():
        for thread in gdb.selected_inferior().threads():
            thread.switch()
            if exit_status() is not None:
                return True
    return False


class Stepping:
    """Watches `next`, `step` and `until`."""

    # Set while a step may return from a function that the runtime has called, such as a thread's.
    entry: Optional[Return] = None

    def take_entry(self) -> bool:
        """Deletes the breakpoint. Returns whether the step has returned into the runtime."""
        entry, self.entry = self.entry, None
        # gdb deletes it when its thread ends.
        if entry is None or not entry.is_valid():
            return False
        reached = entry.reached
        entry.delete()
        return reached

    def before(self) -> None:
        self.take_entry()
        if selected_thread() is None:
            return
        if register("gs_base") >> 63:
            raise gdb.GdbError("This run has race detection on, where Linux lets gdb set no breakpoint.")
        if is_runtime(gdb.newest_frame()) and is_at_exit():
            raise gdb.GdbError("The run is at its end. `help deadheat` lists the ways back.")
        leave_runtime()
        caller = next(frame for frame in frames() if frame.type() != gdb.INLINE_FRAME).older()
        if caller is not None and is_runtime(caller):
            self.entry = Return(caller)

    def stopped(self, event: object) -> None:
        """A hook after the command cannot do this, since gdb runs it before the program stops."""
        if not self.take_entry():
            return
        if owner(user_frame()) <= Owner.DEPENDENCY:
            show_user_frame()
        else:
            say("T%d has left your code" % number(gdb.selected_thread()))


def install() -> None:
    gdb.unwinder.register_unwinder(None, StubUnwinder())  # type: ignore[arg-type]
    stepping = Stepping()
    gdb.events.stop.connect(stepping.stopped)
    for command in ["next", "step", "until"]:
        add_hook("hook-" + command, stepping.before)
