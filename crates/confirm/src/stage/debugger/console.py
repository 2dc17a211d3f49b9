"""Printing, and running and defining gdb commands."""

import contextlib
from typing import Callable, Optional

import gdb


def printable(text: str) -> str:
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


def say(text: str) -> None:
    print("deadheat: " + printable(text))


def set_notifications(on: bool) -> None:
    # gdb before 12 has no such setting, and prints more.
    with contextlib.suppress(gdb.error):
        gdb.execute("set suppress-cli-notifications " + ("off" if on else "on"))


def execute_quietly(command: str) -> str:
    set_notifications(False)
    try:
        return gdb.execute(command, to_string=True) or ""
    finally:
        set_notifications(True)


def selected_thread() -> Optional[gdb.InferiorThread]:
    """None while no program runs, which the type stubs do not say."""
    return gdb.selected_thread()


class Command(gdb.Command):
    """A command that calls a function. The function's docstring is its help."""

    def __init__(self, name: str, action: Callable[[str], None], category: int = gdb.COMMAND_RUNNING) -> None:
        self.__doc__ = action.__doc__
        self.action = action
        super().__init__(name, category)

    def invoke(self, argument: str, from_tty: bool) -> None:
        self.action(argument.strip())


def add_hook(hook: str, action: Callable[[], None]) -> None:
    """Defines a hook such as `hook-run` or `hookpost-thread`."""

    def invoke(argument: str) -> None:
        """Used by a hook of deadheat."""
        action()

    name = "maintenance deadheat-" + hook
    Command(name, invoke, gdb.COMMAND_MAINTENANCE)
    gdb.execute("define %s\n%s\nend" % (hook, name))
