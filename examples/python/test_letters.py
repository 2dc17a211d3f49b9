import letters


def test_banana():
    assert letters.distinct(b"banana") == 3
