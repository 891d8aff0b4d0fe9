"""Select, order and distribute the tests, and provide the fixtures that several packages share."""

import gc
import os
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import pytest_asyncio
from hypothesis import settings
from hypothesis.internal.conjecture import providers
from xdist.remote import Producer
from xdist.scheduler import LoadFileScheduling

from tests.network import allow_loopback_only
from tests.refused_modules import REASON
from tests.suites import KUBEADM, LONGEST, REAL_KUBERNETES, suite_of, suites_in
from tests.without_lab import without_lab

if TYPE_CHECKING:
    from tests.simulator.machine.lab import Lab

pytest_plugins = ("tests.guarantee_skips", "tests.progress_line", "tests.unretrieved")

# Hypothesis uses the same examples every time. `make fuzz` tries new ones.
settings.register_profile("tests", derandomize=True, database=None, deadline=None)
settings.load_profile("tests")
# Hypothesis also draws constants from all imported local modules, so the examples would depend on which tests a worker
# ran before. It has no setting for this.
if not os.environ.get("FUZZ"):
    providers._get_local_constants = lambda: providers._local_constants
_COUNTERS = {
    "pairs": "results of machinery/ match Talos's Go library",
    "steps": "chaos steps, and every round converged",
}
"""The summary line for each property that tests record with ``record_property``."""


def _is_exhaustive(config: pytest.Config) -> bool:
    return "exhaustive" in config.option.markexpr


class _KubernetesAwareScheduling(LoadFileScheduling):
    """Give each worker whole files, whose tests share a lab, and limit the labs with real API servers.

    Starting a real control plane takes seconds of CPU time, and two such labs can starve each other on two cores. CI
    runs one at a time. The exhaustive tests run two, or one worker would need more than an hour.
    """

    def _split_scope(self, nodeid: str) -> str:
        file = super()._split_scope(nodeid)
        if file in KUBEADM and _is_exhaustive(self.config):
            return "kubeadm"
        return "kubernetes" if file in (*REAL_KUBERNETES, *KUBEADM) else file


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> LoadFileScheduling:
    return _KubernetesAwareScheduling(config, log)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    reports = [report for report in terminalreporter.getreports("passed") if report.when == "call"]
    properties = [pair for report in reports for pair in report.user_properties]
    for counter, description in _COUNTERS.items():
        if count := sum(int(str(value)) for name, value in properties if name == counter):
            terminalreporter.write_line(f"==> {count} {description}")
    if count := sum(REASON in str(report.longrepr) for report in terminalreporter.getreports("skipped")):
        terminalreporter.write_line(f"==> WARNING: {count} tests did not run, because {REASON}", yellow=True)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--suite", choices=("fast", "integration"), help="run one of the suites in tests/suites.py")
    parser.addoption("--without-lab", action="store_true", help="run only the tests that need no lab, as on macOS")


def pytest_configure(config: pytest.Config) -> None:
    allow_loopback_only()
    os.environ["TALOS_STACKS_DOWNLOADS"] = "off"  # for child processes too; tests of downloads name a local server
    config.addinivalue_line("markers", "exhaustive: too slow for CI; only `make test-exhaustive` runs it")
    # Trade memory for time: collect garbage less often, here and in every Go program that a test starts.
    gc.set_threshold(50_000)
    os.environ.setdefault("GOGC", "300")
    # As in the Makefile: without cached bytecode, each of the many processes of a stack compiles every module again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import the files of the other suite, which would cost every worker several seconds."""
    if config.option.suite and collection_path.match("test_*.py"):
        return config.option.suite not in suites_in(collection_path.relative_to(config.rootpath).as_posix()) or None
    return None


def pytest_collection_finish() -> None:
    """Modules and tests live until the end, so the garbage collector can skip them."""
    gc.freeze()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the suite, and start with the slow files, so that no worker is left alone with one at the end."""
    if config.option.suite:
        items[:] = [item for item in items if suite_of(item.nodeid) == config.option.suite]
    if not _is_exhaustive(config):
        items[:] = [item for item in items if not item.get_closest_marker("exhaustive")]
    if config.option.without_lab:
        items[:] = without_lab(items)
    items.sort(key=_priority)


def _priority(item: pytest.Item) -> tuple[bool, bool, bool]:
    file = item.nodeid.partition("::")[0]
    return file not in (*REAL_KUBERNETES, *KUBEADM), file not in LONGEST, item.get_closest_marker("stack") is None


@pytest.fixture(scope="session")
def engine() -> Path:
    """The Pulumi CLI."""
    from talos_stacks.pulumi_cli.tools import PULUMI, ensure_tool

    return ensure_tool(PULUMI)


@pytest_asyncio.fixture
async def lab(tmp_path: Path) -> AsyncIterator["Lab"]:
    """A fresh lab without etcd, in the test process."""
    from tests.simulator.machine.lab import running

    async for lab in running(tmp_path):
        yield lab


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator["Lab"]:
    """Three simulated control planes with real etcd, and a worker, in the test process. A module's tests share it."""
    from tests.simulator.machine.lab import bring_up, etcd, running

    async for lab in running(tmp_path_factory.mktemp("cluster"), etcd()):
        await bring_up(lab)
        yield lab


@pytest.fixture
def no_violation(cluster: "Lab") -> Iterator[None]:
    """Assert that the test violates none of the simulator's invariants."""
    yield
    assert cluster.events("violation") == []


@pytest.fixture(autouse=True)
def reset_address_map() -> Iterator[None]:
    """Keep the routes that one test has set or found from the next."""
    yield
    if address_map := sys.modules.get("talos_stacks.clients.talos.address_map"):
        address_map._table = address_map._Table()
