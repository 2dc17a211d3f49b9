import threading

import letters
import pytest

LOCK = threading.Lock()


@pytest.mark.parametrize("text", [b"a b", b"[c]"])
def test_locked(text):
    with LOCK:
        assert letters.distinct(text) == 3


@pytest.mark.thread_unsafe
def test_marked():
    assert letters.distinct(b"aa") == 1


def test_with_a_process_wide_fixture(capsys):
    assert letters.distinct(b"aa") == 1


def test_skips_itself():
    pytest.skip()
