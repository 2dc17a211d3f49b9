"""Checks the borrows of the runtime's state (`base/held.rs`) in rustc's MIR.

While a borrow lives, no call may borrow the same state in conflict, switch threads, or go through a function pointer, which
may lead into the program. State is identified by its type, and a closure counts as called wherever a call names its type.

The MIR comes from standard input.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache

# The type of the state, and whether the borrow is exclusive.
Borrow = tuple[str, bool]
# The borrows that each local variable holds.
Live = dict[str, frozenset[Borrow]]

SWITCH: Borrow = ("a thread switch", True)
POINTER: Borrow = ("a call through a pointer", True)
SWITCHES = {"sched::switching::pass", "sched::switching::give", "sched::switching::await_turn"}
# These have no effects: the first marks the end of the process, and the others call only code that does not enter the runtime.
ABANDON = "base::held::abandon_borrows"
LISTINGS = {"base::images::each", "base::python::list_python_frames"}

CALL = re.compile(r"(\S.*?) = (.*\)) -> (\[|unwind|bb)")
BORROW = re.compile(r"base::held::Held::<(.*)>::(borrow|borrow_mut|some_mut)$")
GUARD = re.compile(r"(?<!&)(?<!&mut )base::held::Ref(Mut)?<")
CLOSURE = re.compile(r"\{closure@[^}]*\}")
FUNCTION_ITEM = re.compile(r"\{([\w:<>' ]+)\}")
CALLBACK = re.compile(r"impl (for<[^>]*> )?(\w+::)*(Fn|\w*Iterator)")


@dataclass
class Function:
    name: str
    guards: set[str] = field(default_factory=set)
    blocks: dict[str, list[str]] = field(default_factory=dict)
    calls: set[str] = field(default_factory=set)
    # What it and its callees borrow or do.
    effects: set[Borrow] = field(default_factory=set)
    returned: set[Borrow] = field(default_factory=set)
    around_callback: set[Borrow] = field(default_factory=set)


@cache
def parse_call(statement: str) -> tuple[str, str, str] | None:
    """The destination, the callee and the arguments."""
    match = CALL.match(statement)
    if not match:
        return None
    call, depth = re.sub(r'"(\\.|[^"\\])*"|\'[()]\'', "", match[2]), 0
    for at in range(len(call) - 1, -1, -1):
        depth += (call[at] == ")") - (call[at] == "(")
        if depth == 0:
            return match[1], call[:at], call[at:]
    return None


def plain_path(path: str) -> str:
    """A function's module and name. A method has `_` between them."""
    path = re.sub(r"^<([\w:]+).* as .*>::(\w+)(::<.*>)?$", r"\1::\2", path).replace("->", "")
    path = path.replace("::<impl at ", "::Self<")
    path = re.sub(r"::<impl (?=[\w:]+(<[^<>]*>)?>::\w)", "::Self<", path)
    while (shorter := re.sub(r"(::)?<[^<>]*>", "", path)) != path:
        path = shorter
    path = re.sub(r"::[A-Z]\w*(?=::)", "::_", path)
    return re.sub(r"^events::", "wiring::_::", path)


def read(text: str) -> tuple[list[Function], dict[str, list[Function]]]:
    """All functions, and those that each plain path or closure type names."""
    functions: list[Function] = []
    names: dict[str, list[Function]] = defaultdict(list)
    for head, body in re.findall(r"(?ms)^fn ([^\n]*) \{\n(.*?)^\}", text):
        function = Function(head.split("(")[0])
        functions.append(function)
        closure = CLOSURE.search(head) if function.name.endswith("}") else None
        names[closure[0] if closure else plain_path(function.name)].append(function)
        variables = re.findall(r"let (?:mut )?(_\d+): (.*);", body)
        function.guards = {name for name, kind in variables if GUARD.search(kind) and not kind.startswith("&")}
        for label, lines in re.findall(r"(?ms)^    (bb\d+): \{\n(.*?)^    \}", body):
            function.blocks[label] = [line.strip() for line in lines.splitlines()]
            call = parse_call(function.blocks[label][-1])
            function.calls.update(call[1:2] if call else ())
    return functions, names


class Checker:
    def __init__(self, text: str) -> None:
        self.functions, self.names = read(text)
        self.functions = [f for f in self.functions if not f.name.startswith("base::held::")]
        calls = {call for function in self.functions for call in function.calls}
        self.callees = {call: self.names.get(plain_path(call), []) for call in calls}
        self.passed = {call: list(self.passed_to(call)) for call in calls}

    def passed_to(self, call: str) -> Iterator[Function]:
        for name in CLOSURE.findall(call) + [plain_path(path) for path in FUNCTION_ITEM.findall(call)]:
            yield from self.names.get(name, [])

    def effects(self, call: str) -> set[Borrow]:
        if match := BORROW.match(call):
            return {(match[1], match[2] != "borrow")}
        if call in SWITCHES:
            return {SWITCH}
        if re.fullmatch(r"(move|copy) .*", call):
            return {POINTER}
        return {effect for callee in self.callees[call] + self.passed[call] for effect in callee.effects}

    def calls_with_borrows(self, function: Function) -> Iterator[tuple[str, set[Borrow]]]:
        """Each call, with the borrows that may be live at it. Also notes those that the function returns."""
        entries: dict[str, Live] = {"bb0": {}}
        pending = ["bb0"]
        while pending:
            label = pending.pop()
            live = dict(entries[label])
            for statement in function.blocks.get(label, []):
                call = parse_call(statement)
                if call:
                    yield call[1], set().union(*live.values())
                self.step(function, statement, live)
            function.returned |= live.get("_0", set())
            for successor in re.findall(r"\bbb\d+", "".join(function.blocks.get(label, [])[-1:])):
                known = entries.get(successor, {})
                merged = {name: known.get(name, frozenset()) | live.get(name, set()) for name in {*known, *live}}
                if merged != entries.get(successor):
                    entries[successor] = merged
                    pending.append(successor)

    def step(self, function: Function, statement: str, live: Live) -> None:
        if ended := re.match(r"(?:StorageDead|drop)\((_\d+)\)", statement):
            live.pop(ended[1], None)
        elif assigned := re.match(r"\(*(_\d+)[^=]* = (.*)", statement):
            borrows: set[Borrow] = set()
            for part, name, variant in re.findall(r"move (\(*)(_\d+)( as )?", assigned[2]):
                is_whole = not part or part == "((" and variant
                borrows |= live.pop(name, set()) if is_whole else live.get(name, set())
            if call := parse_call(statement):
                borrows |= self.effects(call[1]) if BORROW.match(call[1]) else set()
                borrows.update(*(callee.returned for callee in self.callees[call[1]] + self.passed[call[1]]))
            if assigned[1] in function.guards and borrows:
                live[assigned[1]] = frozenset(borrows)

    def summarise(self) -> None:
        before = -1
        while before != (size := sum(len(f.effects) + len(f.returned) + len(f.around_callback) for f in self.functions)):
            before = size
            for function in self.functions:
                if ABANDON not in function.calls and function.name not in LISTINGS:
                    function.effects.update(*map(self.effects, function.calls))
                if function.guards or any(map(CALLBACK.search, function.calls)):
                    for call, live in self.calls_with_borrows(function):
                        if CALLBACK.search(call):
                            function.around_callback.update(live, *(f.around_callback for f in self.callees[call]))

    def problems(self) -> set[str]:
        self.summarise()
        found = set()
        for function in self.functions:
            for call, live in self.calls_with_borrows(function):
                if not live and not self.passed[call]:
                    continue
                around = {borrow for callee in self.callees[call] for borrow in callee.around_callback}
                pairs = [(held, effect) for held in live for effect in self.effects(call)]
                pairs += [(held, effect) for held in around for f in self.passed[call] for effect in f.effects]
                for (state, is_exclusive), effect in pairs:
                    if effect in (SWITCH, POINTER) or effect[0] == state and (is_exclusive or effect[1]):
                        what = "borrows it again" if effect[0] == state else f"leads to {effect[0]}"
                        found.add(f"{function.name}: {state} is borrowed while {plain_path(call)} {what}")
        return found


def main() -> int:
    checker = Checker(sys.stdin.read())
    problems = checker.problems()
    effects = {effect for function in checker.functions for effect in function.effects}
    if not effects > {SWITCH, POINTER} or not any(function.returned for function in checker.functions):
        problems.add("no borrows were recognised; the format of MIR may have changed")
    print("\n".join(sorted(problems)), end="\n" if problems else "")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
