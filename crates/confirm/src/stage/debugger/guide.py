"""The places at which the program can be stopped, as `report/src/debugger.rs` describes them."""

import json
import os
from typing import Any, Dict, List, NamedTuple, Optional, Tuple


class Line(NamedTuple):
    file: str
    number: int


class Stop(NamedTuple):
    # A word such as "end", or None for a step of the trace.
    trigger: Optional[str]
    step: Optional[int]
    lines: List[str]
    thread: Optional[int]
    frame: Optional[Line]


def run_file(name: str) -> str:
    """A file of the run's directory, which also holds this package."""
    return os.path.join(os.path.dirname(os.path.dirname(__file__)), name)


def parse_stop(stop: Dict[str, Any]) -> Stop:
    trigger = stop["trigger"] if isinstance(stop["trigger"], str) else None
    frame = stop["frame"] and Line(stop["frame"]["file"], stop["frame"]["line"])
    return Stop(trigger, stop["step"], stop["lines"], stop["thread"], frame)


with open(run_file("guide.json"), encoding="utf-8") as guide_file:
    GUIDE = json.load(guide_file)

TITLE: Optional[str] = GUIDE["title"]
DEPENDENCY_DIRECTORIES: List[str] = GUIDE["dependency_directories"]
CHECKOUTS_IN_USR: Tuple[str, ...] = tuple(GUIDE["checkouts_in_usr"])
STOPS = [parse_stop(stop) for stop in GUIDE["stops"]]
# Indices into STOPS. The steps of the trace follow these two.
DECISIVE, END = 0, 1
STEPS = {stop.step: index for index, stop in enumerate(STOPS) if index > END and stop.step is not None}
