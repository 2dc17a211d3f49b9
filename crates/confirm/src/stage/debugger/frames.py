"""Tells the user's frames from those of libraries and of the deadheat runtime, and hides the runtime in backtraces."""

import contextlib
import enum
import os
import re
from typing import Any, Iterable, Iterator, Optional

import gdb

from .guide import CHECKOUTS_IN_USR, DEPENDENCY_DIRECTORIES, Line

EXIT_GROUP = 231
RUNTIME_NAME = re.compile(r"\bdeadheat_(rt|detect|schedule|model|wire)\b|^dh_")
RUST_LIBRARY = re.compile(r"/rustc/|/rust/deps/|/cargo/registry/[0-9a-f]{16}/|/rustlib/|library/(core|alloc|std|test)/src/")


class Owner(enum.IntEnum):
    """Whose code a frame runs, by distance from the user."""

    USER = 0
    DEPENDENCY = 1
    SYSTEM = 2
    NO_SOURCE = 3


def frames() -> Iterator[gdb.Frame]:
    """The selected thread's frames, innermost first."""
    with contextlib.suppress(gdb.error):
        frame: Optional[gdb.Frame] = gdb.newest_frame()
        while frame is not None:
            yield frame
            frame = frame.older()


def register(name: str) -> int:
    return int(gdb.newest_frame().read_register(name))


def exit_status() -> Optional[int]:
    """The status with which the process is about to exit, if it is stopped there."""
    return register("rdi") & 0xFF if register("orig_rax") == EXIT_GROUP else None


def source_of(frame: gdb.Frame) -> Optional[gdb.Symtab]:
    return frame.find_sal().symtab


def library_of(frame: gdb.Frame) -> Optional[str]:
    return gdb.solib_name(int(frame.pc()))


def is_site(frame: gdb.Frame) -> bool:
    """Whether the frame is the runtime's handler of a memory access."""
    return (frame.name() or "").startswith("dh_site_")


def is_runtime(start: gdb.Frame) -> bool:
    """Whether the frame is the runtime's, or one without source that the runtime has called."""
    frame: Optional[gdb.Frame] = start
    while frame is not None:
        source = source_of(frame)
        if source is not None and library_of(frame) is None:
            return False
        if RUNTIME_NAME.search(frame.name() or ""):
            return source is None
        if source is not None and os.path.exists(source.fullname()):
            return False
        frame = frame.older()
    return False


def owner(frame: gdb.Frame) -> Owner:
    source = source_of(frame)
    if source is None:
        return Owner.NO_SOURCE
    path = os.path.normpath(source.fullname())
    in_usr = path.startswith("/usr/") and not path.startswith(CHECKOUTS_IN_USR)
    if in_usr or RUST_LIBRARY.search(path) or (library_of(frame) or "").startswith(("/lib/", "/lib64/", "/usr/lib")):
        return Owner.SYSTEM
    return Owner.DEPENDENCY if any(directory in path for directory in DEPENDENCY_DIRECTORIES) else Owner.USER


def user_frame() -> gdb.Frame:
    """The innermost frame of the user's code, else the nearest to it that is not the runtime's."""
    best = None
    for frame in frames():
        if owner(frame) == Owner.USER:
            return frame
        if (best is None or owner(frame) < owner(best)) and not is_runtime(frame):
            best = frame
    return best or gdb.newest_frame()


def frame_at(line: Optional[Line]) -> Optional[gdb.Frame]:
    """The innermost frame at a line of the finding, if the selected thread has one."""
    if line is None:
        return None
    for frame in frames():
        source = source_of(frame)
        if source and frame.find_sal().line == line.number:
            if os.path.basename(source.filename) == os.path.basename(line.file):
                return frame
    return None


class RuntimeFilter:
    name = "deadheat"
    priority = 100
    enabled = True

    def filter(self, decorated: Iterable[Any]) -> Iterator[Any]:
        return (frame for frame in decorated if not is_runtime(frame.inferior_frame()))


def install() -> None:
    gdb.frame_filters[RuntimeFilter.name] = RuntimeFilter()  # type: ignore[attr-defined]
