"""The same examples every time: new ones are for ``make fuzz``. At the end, how much was compared and tried."""

import gc
import os
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import pytest_asyncio
from hypothesis import settings
from xdist.remote import Producer
from xdist.scheduler import LoadFileScheduling

from tests.network import allow_loopback_only
from tests.suites import suite_of

if TYPE_CHECKING:
    from tests.simulator.machine.lab import Lab

settings.register_profile("tests", derandomize=True, database=None, deadline=None)
settings.load_profile("tests")
_COUNTED = {
    "pairs": "answers of machinery/ are those of Talos's own library",
    "steps": "steps of chaos, each round of them with nothing left to do at its end",
}
"""What tests count, by the name of the property."""
_REAL_KUBERNETES = (
    "tests/simulator/machine/test_kubernetes.py",
    "tests/e2e/test_kubernetes.py",
    "tests/e2e/test_takeover.py",
    "tests/e2e/test_takeover_held_up.py",
)
"""The files in which CI starts real API servers. Such a lab takes most of a core while it waits: two starve on two."""


class _OneKubernetesAtATime(LoadFileScheduling):
    """A worker gets whole files, whose tests share their lab, and one worker gets all with a real Kubernetes."""

    def _split_scope(self, nodeid: str) -> str:
        file = super()._split_scope(nodeid)
        return _REAL_KUBERNETES[0] if file in _REAL_KUBERNETES else file


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> LoadFileScheduling:
    return _OneKubernetesAtATime(config, log)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Say how many pairs of answers tests/oracle compared, and how many steps of chaos there were."""
    reports = [each for each in terminalreporter.getreports("passed") if each.when == "call"]
    for counted, words in _COUNTED.items():
        count = sum(int(str(value)) for each in reports for name, value in each.user_properties if name == counted)
        if count:
            terminalreporter.write_line(f"==> {count} {words}")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--suite", choices=("fast", "integration"), help="run one of the suites in tests/suites.py")


def pytest_configure(config: pytest.Config) -> None:
    allow_loopback_only()
    config.addinivalue_line("markers", "exhaustive: takes very long, runs with `make test-exhaustive` only")
    # Some more memory for less time: Python's collector runs less often, and so does that of each engine that starts.
    gc.set_threshold(50_000)
    os.environ.setdefault("GOGC", "300")
    # As in the Makefile: without cached bytecode, each of the many processes of a stack compiles every module again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False


def pytest_collection_finish() -> None:
    """Modules and tests stay to the end: no collection of garbage needs to look through them."""
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave the long tests out, or run them after what they build on: the tests before them on the same cluster.

    Long things come first, so that no worker is left alone with one at the end.
    """
    if config.option.suite:
        items[:] = [item for item in items if suite_of(item.nodeid) == config.option.suite]
    if "exhaustive" not in config.option.markexpr:
        items[:] = [item for item in items if "exhaustive" not in item.keywords]
        items.sort(key=_place)
        return
    long = set[Path]()
    for item in reversed(items):
        if "living" in getattr(item, "fixturenames", ()):
            if "exhaustive" in item.keywords:
                long.add(item.path)
            elif item.path in long:
                item.add_marker("exhaustive")


def _place(item: pytest.Item) -> tuple[bool, bool, bool]:
    """A real Kubernetes, the other whole stacks, chaos with its three clusters at once, and then all that is short."""
    file = item.nodeid.partition("::")[0]
    return file not in _REAL_KUBERNETES, item.get_closest_marker("stack") is None, file.startswith("tests/chaos/")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator["Lab"]:
    """Three control planes with real etcd and a worker, in the test's own process; one for all tests of a module."""
    from tests.simulator.machine.lab import bring_up, etcd, running

    async for lab in running(tmp_path_factory.mktemp("cluster"), etcd()):
        await bring_up(lab)
        yield lab


@pytest.fixture
def no_violation(cluster: "Lab") -> Iterator[None]:
    """Nothing that a test does to the cluster breaks one of the lab's invariants."""
    yield
    assert cluster.events("violation") == []
