"""The end of a Talos version's community support, also after this release of talos-stacks has aged."""

from datetime import timedelta
from itertools import pairwise

import pytest

from talos_stacks.machinery.releases.compatibility import (
    DEFAULT_TALOS,
    NEWEST_TALOS,
    NEXT_TALOS,
    RELEASE_DATES,
    RELEASE_INTERVAL,
    SUPPORT,
    community_support,
)
from talos_stacks.machinery.releases.versions import Contract

LATEST = max(RELEASE_DATES)


def test_every_supported_version_has_a_date_within_the_interval() -> None:
    assert RELEASE_DATES.keys() - {NEXT_TALOS} == SUPPORT.keys()
    assert all(later - earlier < RELEASE_INTERVAL for earlier, later in pairwise(RELEASE_DATES.values()))


def test_new_clusters_get_the_newest_minor_version() -> None:
    assert DEFAULT_TALOS.contract == NEWEST_TALOS


@pytest.mark.parametrize(
    ("talos", "days", "expected"),
    [
        (Contract(1, 9), 0, "ended"),
        (Contract(1, 14), 0, "ended"),
        (LATEST, 150, "active"),
        (LATEST, 151, "probably-ended"),
        (Contract(1, LATEST.minor + 1), 300, "active"),
        (Contract(1, LATEST.minor + 1), 301, "probably-ended"),
    ],
    ids=str,
)
def test_support_ends_with_a_known_or_an_overdue_successor(talos: Contract, days: int, expected: str) -> None:
    assert community_support(talos, RELEASE_DATES[LATEST] + timedelta(days)) == expected
