"""A pytest plugin that selects and orders the tests. A test's markers alone decide its tier.

Other plugins import this one before pytest loads it. This word keeps pytest from warning of that: PYTEST_DONT_REWRITE
"""

from collections import Counter
from collections.abc import Iterable

import pytest

TIERS = ("fast", "integration", "search")
"""`make test` runs the first, and each of the others has a make target of its name."""
EVERY_COMMIT = TIERS[:2]
_MARKERS = {
    "search": ("search", "a search, or a grid of which every submission runs a sample; it runs before a release"),
    "stack": ("integration", "a story, which deploys a whole stack with Pulumi in a lab"),
    "needs": ("integration", "needs(tool) asks for a tool that `make test` does not build"),
    "slow": ("integration", "runs for every submission, but takes too long for `make test`"),
}
"""The tier and the meaning of each marker. If a test has several, the first one here decides."""
_COUNTS = pytest.StashKey[Counter]()


def tier_of_markers(names: Iterable[str]) -> str:
    names = set(names)
    return next((tier for marker, (tier, _) in _MARKERS.items() if marker in names), "fast")


def tier_of(item: pytest.Item) -> str:
    return tier_of_markers(marker.name for marker in item.iter_markers())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", action="append", choices=TIERS, help="run the tests of this tier; repeatable")


def pytest_configure(config: pytest.Config) -> None:
    for marker, (_, meaning) in _MARKERS.items():
        config.addinivalue_line("markers", f"{marker}: {meaning}")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    config.stash[_COUNTS] = Counter(map(tier_of, items))
    wanted = config.option.tier or (TIERS if "search" in config.option.markexpr else EVERY_COMMIT)
    selected = [item for item in items if tier_of(item) in wanted]
    # Whoever names only searches on the command line has asked for them.
    if selected or config.option.tier:
        items[:] = selected
    items.sort(key=_start_order)


def pytest_report_collectionfinish(config: pytest.Config) -> str | None:
    if not config.option.collectonly:
        return None
    counts = config.stash.get(_COUNTS, Counter())
    return f"{counts.total()} tests in all: " + ", ".join(f"{counts[tier]} {tier}" for tier in TIERS)


def _start_order(item: pytest.Item) -> tuple[int, str]:
    """Return a sort key that puts long files first, so that no worker is left alone with one at the end.

    The tests of a file keep their order.
    """
    of_file = {marker.name for marker in item.getparent(pytest.Module).own_markers}
    kinds = ("xdist_group", "stack", *_MARKERS)
    return next((rank for rank, marker in enumerate(kinds) if marker in of_file), len(kinds)), str(item.path)
