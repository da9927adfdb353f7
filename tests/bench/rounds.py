"""Compares two programs in interleaved rounds, and decides when there have been enough of them."""

import dataclasses
import itertools
import math
import statistics
import time
from collections.abc import Callable, Iterator, Sequence

CONFIDENCE = 0.95
# If the median is known to within half of a difference of 10 %, that difference shows.
PRECISION = 0.05


@dataclasses.dataclass
class Ratios:
    """One figure of our program divided by that of the other, for each round."""

    title: str
    values: list[float]

    def interval(self) -> tuple[float, float] | None:
        """Return the confidence interval of the median, or None if there are too few rounds for one.

        This is the interval of the sign test. It assumes no distribution, because a stalled machine makes single rounds extreme.
        """
        ordered, count = sorted(self.values), len(self.values)
        tails = itertools.accumulate(math.comb(count, below) / 2**count for below in range(count))
        rank = sum(2 * tail <= 1 - CONFIDENCE for tail in tails)
        return (ordered[rank - 1], ordered[-rank]) if rank else None

    def is_precise(self) -> bool:
        bounds = self.interval()
        return bounds is not None and all(abs(bound / statistics.median(self.values) - 1) <= PRECISION for bound in bounds)

    def verdict(self) -> str:
        bounds = self.interval()
        if bounds is None:
            return "too few rounds"
        return "higher" if bounds[0] > 1 else "lower" if bounds[1] < 1 else "about equal"

    def row(self) -> list[str]:
        bounds = self.interval()
        return [self.title, str(len(self.values)), f"{statistics.median(self.values):.2f}",
                f"{min(self.values):.2f} to {max(self.values):.2f}", self.verdict(),
                f"{bounds[0]:.2f} to {bounds[1]:.2f}" if bounds else "-", "yes" if self.is_precise() else "no"]


HEAD = ("rounds", "median", "range", "verdict", f"{CONFIDENCE:.0%} interval of the median", f"resolves {2 * PRECISION:.0%}")


def until_precise(least: int, deadline: float, ratios: Callable[[], Sequence[Ratios]],
                  clock: Callable[[], float] = time.monotonic) -> Iterator[int]:
    """Yield the numbers of `least` rounds, and of more until all ratios are precise or a round would end after the deadline."""
    began = clock()
    for done in itertools.count(1):
        yield done - 1
        now = clock()
        if done >= least and (now + (now - began) / done > deadline or all(each.is_precise() for each in ratios())):
            return
