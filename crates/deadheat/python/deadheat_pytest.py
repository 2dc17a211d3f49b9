"""Runs one test of a pytest suite, or lists them: deadheat_pytest.py [ARGUMENT]...

All tests are collected first, and runs are forked after that. A run ends with its test, without pytest's summary.
"""

import functools
import gc
import importlib
import inspect
import json
import os
import sys
import threading
import traceback
import types
import unittest
from typing import Any, Callable, Iterator, NoReturn

pytest: Any = importlib.import_module("pytest")

FAILED, NOT_FOUND, SKIPPED = 1, 4, 77
MARKERS = ["thread_unsafe", "parallel_threads", "parallel_threads_limit", "force_parallel_threads"]
HARNESS = ["/_pytest/", "/pluggy/", __file__]
LISTS = ["thread_unsafe_fixtures", "thread_unsafe_functions"]
# These change the state of the whole process. pytest-run-parallel does not run them in threads either.
UNSAFE_FIXTURES = {"capsys", "capsysbinary", "capfd", "capfdbinary", "caplog", "monkeypatch", "recwarn", "pytester"}
UNSAFE_NAMES = {
    *("warns", "deprecated_call", "catch_warnings", "assertWarns", "assertWarnsRegex", "subTest"),
    *("mock", "patch", "setrecursionlimit", "chdir", "collect", "getrefcount"),
}


def names_in(code: types.CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from names_in(constant)


def is_thread_unsafe(item: Any) -> bool:
    function = getattr(item, "function", None)
    code = getattr(inspect.unwrap(function), "__code__", None) if function else None
    words = {word.rpartition(".")[2] for option in LISTS for word in item.config.getini(option)}
    return (
        code is None
        or inspect.iscoroutinefunction(function)
        or any(hasattr(function, name) for name in ["hypothesis", "patchings"])
        or item.get_closest_marker("thread_unsafe") is not None
        or not (UNSAFE_FIXTURES | words).isdisjoint(item.fixturenames)
        or not (UNSAFE_NAMES | words).isdisjoint(names_in(code))
    )


def threads_for(item: Any, wanted: int) -> int:
    if wanted == 1 or is_thread_unsafe(item):
        return 1
    for name in MARKERS[1:]:
        marker = item.get_closest_marker(name)
        if marker and marker.args and isinstance(marker.args[0], int):
            wanted = min(wanted, marker.args[0])
    return wanted


def in_threads(body: Callable[..., object], count: int) -> Callable[..., None]:
    @functools.wraps(body)
    def run_all(*arguments: object, **fixtures: Any) -> None:
        errors: list[BaseException] = []

        def run(index: int) -> None:
            own: dict[str, Any] = {"thread_index": index, "num_parallel_threads": count}
            for name in fixtures.keys() & {"tmp_path", "tmpdir"}:
                own[name] = fixtures[name] / f"thread_{index}"
                os.mkdir(own[name])
            try:
                body(*arguments, **{name: own.get(name, value) for name, value in fixtures.items()})
            except BaseException as error:
                errors.append(error)

        threads = [threading.Thread(target=run, args=[index]) for index in range(count)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if errors:
            raise errors[0]

    return run_all


def described(error: BaseException) -> str:
    """The traceback without the frames of pytest."""
    steps = [(frame.f_code, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    own = [(code, line) for code, line in steps if not any(part in code.co_filename for part in HARNESS)]
    lines = [f'  File "{code.co_filename}", line {line}, in {code.co_name}\n' for code, line in own]
    return "".join(["Traceback (most recent call last):\n", *lines, f"{type(error).__name__}: {error}\n"])


class Plugin:
    def __init__(self) -> None:
        self.status = 0
        self.message = ""

    def pytest_addoption(self, parser: Any) -> None:
        parser.addoption("--deadheat-list")
        parser.addoption("--deadheat-test")
        parser.addoption("--deadheat-threads", type=int, default=1)
        for name in LISTS:
            parser.addini(name, "see pytest-run-parallel", type="linelist", default=[])

    def pytest_configure(self, config: Any) -> None:
        for name in MARKERS:
            config.addinivalue_line("markers", f"{name}: see pytest-run-parallel")

    @pytest.hookimpl(tryfirst=True)  # type: ignore[misc]
    def pytest_runtestloop(self, session: Any) -> bool:
        option = session.config.option
        if option.deadheat_list:
            markers = [sorted({marker.name for marker in item.iter_markers()}) for item in session.items]
            with open(option.deadheat_list, "w") as listing:
                json.dump(list(zip((item.nodeid for item in session.items), markers)), listing)
            return True
        items = {item.nodeid: item for item in session.items}
        # A collection in a forked run would copy every page.
        gc.freeze()
        node = option.deadheat_test or os.fsdecode(importlib.import_module("_deadheat").selected_test())
        if node not in items:
            self.finish(NOT_FOUND, f"pytest has collected no test {node}\n")
        count = threads_for(items[node], option.deadheat_threads)
        if count > 1:
            items[node].obj = in_threads(items[node].obj, count)
        items[node].ihook.pytest_runtest_protocol(item=items[node], nextitem=None)
        self.finish(self.status, self.message)

    @pytest.hookimpl(tryfirst=True)  # type: ignore[misc]
    def pytest_runtest_makereport(self, item: Any, call: Any) -> None:
        """Ends a failed test at once, since pytest takes long to describe a failure."""
        expected = (pytest.skip.Exception, pytest.xfail.Exception, unittest.SkipTest)
        if call.excinfo and not call.excinfo.errisinstance(expected) and not item.get_closest_marker("xfail"):
            self.finish(FAILED, described(call.excinfo.value))

    def pytest_exception_interact(self, call: Any) -> None:
        self.message = self.message or described(call.excinfo.value)

    def pytest_runtest_logreport(self, report: Any) -> None:
        if report.failed:
            self.status = FAILED
        elif report.skipped and not hasattr(report, "wasxfail"):
            self.status = self.status or SKIPPED

    def finish(self, status: int, message: str) -> NoReturn:
        os.write(2, message.encode(errors="backslashreplace"))
        os._exit(status)


if __name__ == "__main__":
    # As under the `pytest` command, neither this directory nor the working one is searched for modules.
    del sys.path[0]
    # Capturing by descriptors opens files that forked runs would share. The runtime itself reports faults.
    own = ["--capture=sys", "--tb=native", "-qq", "-p", "no:faulthandler"]
    sys.exit(pytest.main(own + sys.argv[1:], plugins=[Plugin()]))
