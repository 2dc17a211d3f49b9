import ctypes
import pathlib

import pytest

LIBRARY = ctypes.CDLL(str(pathlib.Path(__file__).with_name("libplanted.so")))


@pytest.fixture
def check(capfd):
    def run(number):
        assert not LIBRARY.planted(number)
        ctypes.CDLL(None).fflush(None)
        assert capfd.readouterr().out == "total 2\n"

    return run


def test_1(check):
    check(1)


def test_2(check):
    check(2)


def test_3(check):
    check(3)
