import gc
import unittest

import letters
import pytest


class Query:
    def collect(self):
        return letters.distinct(b"banana")


def test_with_a_method_named_collect():
    assert Query().collect() > 0


class Case(unittest.TestCase):
    def test_of_unittest(self):
        self.assertGreater(letters.distinct(b"banana"), 0)


def test_collects_garbage():
    gc.collect()


@pytest.mark.parametrize("text", [1, 2, 3], ids=["x" * 200_000, "\0\n\u00e9", "@a::b -k [c"])
def test_with_an_odd_id(text):
    assert text
