"""The benchmarks add rounds until their ratios are precise, and claim no difference that a round contradicts."""

import runpy

import pytest

from servers import TOP

rounds = runpy.run_path(f"{TOP}/tests/bench/rounds.py")
Ratios, until_precise = rounds["Ratios"], rounds["until_precise"]


@pytest.mark.parametrize(("count", "ranks"), [(5, None), (6, (1, 6)), (9, (2, 8)), (12, (3, 10)), (20, (6, 15))])
def test_the_interval_has_the_ranks_of_the_sign_test(count, ranks):
    assert Ratios("", list(range(count, 0, -1))).interval() == ranks


@pytest.mark.parametrize(("values", "verdict"), [
    ([1.1] * 11 + [0.97], "higher"), ([0.89] * 11 + [1.03], "lower"),
    ([1.2] * 7 + [0.95], "about equal"), ([0.9, 1.1], "too few rounds")])
def test_only_an_interval_that_includes_one_is_about_equal(values, verdict):
    assert Ratios("", values).verdict() == verdict


@pytest.mark.parametrize(("values", "least", "deadline", "expected"), [
    pytest.param([1.0, 1.04] * 20, 5, 900, 6, id="steady"),
    pytest.param([1.0, 1.04] * 20, 8, 900, 8, id="steady, but more were requested"),
    pytest.param([3.0] + [1.0] * 39, 5, 900, 9, id="one stall"),
    pytest.param([0.9, 1.1] * 20, 5, 930, 15, id="noisy until the deadline"),
    pytest.param([1.0], 1, 0, 1, id="a trial run")])
def test_rounds_end_when_precise_or_out_of_time(values, least, deadline, expected):
    ratios, steady = Ratios("", []), Ratios("", [1.0] * 40)
    for number in until_precise(least, deadline, lambda: [steady, ratios], clock=lambda: 60 * len(ratios.values)):
        ratios.values.append(values[number])
    assert len(ratios.values) == expected
