"""Runs one test of a pytest suite, or lists them: deadheat_pytest.py [ARGUMENT]...

All tests are collected first, and runs are forked after that. A run ends with its test, without pytest's summary.
"""

import functools
import gc
import importlib
import importlib.machinery
import inspect
import itertools
import json
import os
import sys
import threading
import traceback
import types
import unittest
import zlib
from typing import Any, Callable, Iterator, NoReturn

pytest: Any = importlib.import_module("pytest")

FAILED, NOT_FOUND, SKIPPED = 1, 4, 77
MARKERS = ["thread_unsafe", "parallel_threads", "parallel_threads_limit", "force_parallel_threads"]
HARNESS = ["/_pytest/", "/pluggy/", __file__]
LISTS = ["thread_unsafe_fixtures", "thread_unsafe_functions"]
# These change the state of the whole process. pytest-run-parallel does not run them in threads either.
UNSAFE_FIXTURES = {"capsys", "capsysbinary", "capfd", "capfdbinary", "caplog", "monkeypatch", "recwarn", "pytester"}
UNSAFE_METHODS = {"assertWarns", "assertWarnsRegex", "subTest"}
UNSAFE_FUNCTIONS = {
    "gc": ["collect"],
    "os": ["chdir"],
    "pytest": ["warns", "deprecated_call"],
    "sys": ["setrecursionlimit", "getrefcount"],
    "warnings": ["catch_warnings"],
    "unittest.mock": ["patch"],
    "mock": ["patch"],
}
# The characters that are kept of a long node id.
MAX_ID = 1000


def names_in(code: types.CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from names_in(constant)


def unsafe_call(function: Any, names: set[str]) -> str | None:
    """A function that changes the whole process, and that a test names in its module or as one of its globals."""
    named = [function.__globals__.get(name) for name in names]
    for module, members in UNSAFE_FUNCTIONS.items():
        loaded = sys.modules.get(module)
        has_module = module in names or module.rpartition(".")[2] in names or loaded and any(loaded is own for own in named)
        for member in members:
            unsafe = getattr(loaded, member, None)
            if has_module and member in names or unsafe and any(unsafe is own for own in named):
                return f"{module}.{member}"
    return None


def thread_unsafety(item: Any) -> str | None:
    """Why the body of a test cannot run in several threads at once."""
    function = getattr(item, "function", None)
    body = inspect.unwrap(function) if function else None
    if not body or not hasattr(body, "__code__"):
        return "it is no Python function"
    names = set(names_in(body.__code__))
    listed = {word.rpartition(".")[2] for option in LISTS for word in item.config.getini(option)}
    methods = UNSAFE_METHODS if isinstance(item.instance, unittest.TestCase) else set()
    used = sorted((UNSAFE_FIXTURES | listed).intersection(item.fixturenames) | (methods | listed) & names)
    call = used[0] if used else unsafe_call(body, names)
    reasons = [
        (item.get_closest_marker("thread_unsafe"), "it is marked thread_unsafe"),
        (inspect.iscoroutinefunction(function), "it is async"),
        (hasattr(function, "hypothesis"), "it is a Hypothesis test"),
        (hasattr(function, "patchings"), "it uses mock.patch"),
        (call, f"it uses {call}"),
    ]
    return next((reason for applies, reason in reasons if applies), None)


def threads_for(item: Any, wanted: int) -> tuple[int, str | None]:
    """The threads of a test, and the reason if that is one although more are wanted."""
    if wanted == 1:
        return 1, None
    if reason := thread_unsafety(item):
        return 1, reason
    for name in MARKERS[1:]:
        marker = item.get_closest_marker(name)
        if marker and marker.args and isinstance(marker.args[0], int):
            if marker.args[0] <= 1:
                return 1, f"it is marked {name}({marker.args[0]})"
            wanted = min(wanted, marker.args[0])
    return wanted, None


def by_id(items: list[Any]) -> dict[str, Any]:
    """The tests by unique ids that a command line can hold. Most are their node ids."""
    found: dict[str, Any] = {}
    for item in items:
        name = item.nodeid.encode(errors="backslashreplace").decode().replace("\0", "\\x00")
        if len(name) > MAX_ID:
            name = f"{name[:MAX_ID]}...{zlib.crc32(name.encode()):08x}"
        names = (f"{name} #{number}" if number > 1 else name for number in itertools.count(1))
        found[next(unique for unique in names if unique not in found)] = item
    return found


def in_threads(body: Callable[..., object], count: int) -> Callable[..., None]:
    @functools.wraps(body)
    def run_all(*arguments: object, **fixtures: Any) -> None:
        errors: list[BaseException] = []
        start = threading.Barrier(count)

        def run(index: int) -> None:
            own: dict[str, Any] = {"thread_index": index, "num_parallel_threads": count}
            for name in fixtures.keys() & {"tmp_path", "tmpdir"}:
                own[name] = fixtures[name] / f"thread_{index}"
                os.makedirs(own[name], exist_ok=True)
            start.wait()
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


class InstalledModules:
    """Finds the built modules of a package in its installed copy, when pytest imports the package from its sources."""

    def find_spec(self, name: str, path: object, target: object = None) -> importlib.machinery.ModuleSpec | None:
        package = name.split(".")[:-1]
        directories = [os.path.join(entry, *package) for entry in sys.path if package]
        return importlib.machinery.PathFinder.find_spec(name, directories)


class Plugin:
    def __init__(self) -> None:
        self.status = 0
        self.message = ""
        self.threads = 1
        self.bytecode_settings = sys.pycache_prefix, sys.dont_write_bytecode

    def keep_bytecode(self, is_listing: bool) -> None:
        """Each kind of run collects again. If no bytecode may be written beside the sources, the listing writes it beside this file."""
        if os.environ.get("PYTHONDONTWRITEBYTECODE"):
            sys.pycache_prefix = os.path.join(os.path.dirname(__file__), "bytecode")
            sys.dont_write_bytecode = not is_listing

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)  # type: ignore[misc]
    def pytest_load_initial_conftests(self, early_config: Any, args: list[str]) -> Iterator[None]:
        """A run is one test in this process, so the project's workers and coverage are turned off."""
        known = early_config.known_args_namespace
        own = ["--numprocesses=0", "--dist=no"] if hasattr(known, "numprocesses") else []
        if hasattr(known, "no_cov"):
            known.no_cov = True
            own.append("--no-cov")
        args.extend(own)
        yield

    def pytest_addoption(self, parser: Any) -> None:
        parser.addoption("--deadheat-list")
        parser.addoption("--deadheat-test")
        parser.addoption("--deadheat-threads", type=int, default=1)
        for name in LISTS:
            parser.addini(name, "see pytest-run-parallel", type="linelist", default=[])
        for name in ["faulthandler_timeout", "faulthandler_exit_on_timeout"]:
            parser.addini(name, "ignored")

    def pytest_configure(self, config: Any) -> None:
        for name in MARKERS:
            config.addinivalue_line("markers", f"{name}: see pytest-run-parallel")

    @pytest.hookimpl(tryfirst=True)  # type: ignore[misc]
    def pytest_runtestloop(self, session: Any) -> bool:
        sys.pycache_prefix, sys.dont_write_bytecode = self.bytecode_settings
        option = session.config.option
        items = by_id(session.items)
        if option.deadheat_list:
            nodes = []
            for node, item in items.items():
                threads, reason = threads_for(item, option.deadheat_threads)
                markers = sorted({marker.name for marker in item.iter_markers()})
                nodes.append({"id": node, "markers": markers, "threads": threads, "one_thread": reason})
            with open(option.deadheat_list, "w") as listing:
                json.dump(nodes, listing)
            return True
        # A collection in a forked run would copy every page.
        gc.freeze()
        node = option.deadheat_test or importlib.import_module("_deadheat").selected_test().decode()
        if node not in items:
            self.finish(NOT_FOUND, f"pytest has collected no test {node}\n")
        self.threads = threads_for(items[node], option.deadheat_threads)[0]
        items[node].ihook.pytest_runtest_protocol(item=items[node], nextitem=None)
        self.finish(self.status, self.message)

    @pytest.hookimpl(tryfirst=True)  # type: ignore[misc]
    def pytest_runtest_call(self, item: Any) -> None:
        """Not earlier, because the set-up of a unittest case replaces its body."""
        if self.threads > 1:
            item.obj = in_threads(item.obj, self.threads)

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
    if not sys.flags.safe_path:
        del sys.path[0]
    # Capturing by descriptors opens files that forked runs would share. The runtime itself reports faults.
    own = ["--capture=sys", "--tb=native", "-qq", "-p", "no:faulthandler"]
    sys.meta_path.append(InstalledModules())
    plugin = Plugin()
    plugin.keep_bytecode(sys.argv[-1].startswith("--deadheat-list="))
    sys.exit(pytest.main(own + sys.argv[1:], plugins=[plugin]))
