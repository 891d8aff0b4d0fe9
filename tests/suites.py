"""Assign each test to one suite, by its path, its markers and its file's row in tests/durations.txt.

``check``, ``fast`` and ``integration`` run in every CI run, as ``make check``, ``make test`` and
``make test-integration``. Everything else is in ``shards``, which run at night.
"""

import re
from collections.abc import Collection
from functools import cache

from tests.checkout import ROOT
from tests.durations import Duration, Part, deploys_stack, duration_of
from tests.guarantees import EVERY_RUN

CHECKS = (
    "tests/pulumi_state/test_boundary.py",
    "tests/test_architecture.py",
    "tests/test_portability.py",
    "tests/test_start_up.py",
)
"""The tests of the source itself."""
WHOLE_STACK = "tests/e2e/test_bring_up.py"
"""The only slow file of ``make test``."""
IN_EVERY_CI_RUN = ("tests/e2e/test_fresh_clone.py", "tests/e2e/test_released_states.py")
"""The whole stacks that never wait for a shard: the first use, and what users already have."""
WITHOUT_GUARDS = (
    # They test the simulator.
    "tests/contract/",
    "tests/simulator/",
    # They sweep over inputs, and other files test each rule.
    "tests/components/test_every_key.py",
    "tests/fuzz/",
    # They change no cluster.
    "tests/cli/test_login.py",
    "tests/cli/test_status.py",
    "tests/cli/test_update.py",
    "tests/components/test_run_with_mocks.py",
    "tests/migration/talos/test_operation.py",
    "tests/migration/talos/test_raise.py",
    "tests/pulumi_cli/test_language_host.py",
)
"""The only in-process tests that wait for a shard if their file is slow. All others run in every CI run."""

REAL_KUBERNETES = (
    "tests/simulator/machine/test_kubernetes.py",
    "tests/e2e/test_real_kubernetes.py",
    "tests/e2e/test_platform_parity.py",
    "tests/e2e/test_dead_node.py",
    "tests/e2e/test_secrets_encryption.py",
    "tests/e2e/test_ipv6.py",
    "tests/e2e/test_single_sign_on.py",
    "tests/lifecycle/snapshots/test_revision.py",
    "tests/lifecycle/rollout/test_usable_cluster.py",
)
"""The files that start real API servers on Talos."""
KUBEADM = (
    "tests/simulator/simulation/test_kubeadm.py",
    "tests/e2e/test_kubeadm_migration.py",
    "tests/e2e/test_kubeadm_migration_faults.py",
    "tests/e2e/test_kubespray_migration.py",
)
"""The files that start a kubeadm cluster."""
BUILDS_KUBERNETES = (*KUBEADM, "tests/e2e/test_rehearse_change.py")
"""The files whose exhaustive tests may need a Kubernetes release that Go must build, as the stack `takeover` does."""
_ALL_EXHAUSTIVE = re.compile(r"^pytestmark = (\[[^\]]*)?pytest\.mark\.exhaustive", re.MULTILINE)


def starts_kubernetes(file: str) -> bool:
    return file in REAL_KUBERNETES or file in KUBEADM


def start_order(part: Part) -> tuple[bool, float]:
    """Return a sort key that puts slow files first, so that no worker is left alone with one at the end."""
    return not starts_kubernetes(part.file), -duration_of(part).seconds


def is_quick(duration: Duration) -> bool:
    """Return whether a file is quick enough for ``make test``."""
    return duration.tests > 0 and duration.seconds <= 1.5 + 0.08 * duration.tests


def is_cheap(duration: Duration) -> bool:
    """Return whether a file is quick enough for every CI run."""
    return duration.tests > 0 and duration.seconds <= 12 + 0.4 * duration.tests


@cache
def suite_of_file(file: str) -> str:
    """Return the suite of those tests in a file that have no marker and prove no guarantee."""
    duration = duration_of(Part(file))
    if file in CHECKS:
        return "check"
    if file == WHOLE_STACK or is_quick(duration):
        return "fast"
    if file in IN_EVERY_CI_RUN or is_cheap(duration):
        return "integration"
    return "shards" if deploys_stack(file) or file.startswith(WITHOUT_GUARDS) else "integration"


def suite_of(test_id: str, markers: Collection[str]) -> str:
    """Return the suite of a test that has the named markers."""
    if "exhaustive" in markers:
        return "shards"
    suite = suite_of_file(test_id.partition("::")[0])
    if suite == "fast" and "needs" in markers:
        return "integration"
    if suite == "shards" and test_id.partition("[")[0] in EVERY_RUN:
        return "integration"
    return suite


def suite_of_item(item) -> str:
    """Return the suite of a test that pytest has collected."""
    return suite_of(item.nodeid, {marker.name for marker in item.iter_markers()})


@cache
def all_files() -> list[str]:
    """Return the paths of all test files."""
    return sorted(path.relative_to(ROOT).as_posix() for path in (ROOT / "tests").rglob("test_*.py"))


@cache
def _text_of(file: str) -> str:
    return (ROOT / file).read_text(encoding="utf-8")


def may_have_marker(file: str, marker: str) -> bool:
    """Return whether a file's text names a marker. Importing every file to find out would take much longer."""
    return f"mark.{marker}" in _text_of(file)


def files_with_unmarked_tests() -> list[str]:
    """Return all test files, except those that are exhaustive as a whole."""
    return [file for file in all_files() if not _ALL_EXHAUSTIVE.search(_text_of(file))]


def files_of(suite: str) -> list[str]:
    """Return the files that can have tests of ``check``, ``fast`` or ``integration``."""
    cited = {test.partition("::")[0] for test in EVERY_RUN}
    files = []
    for file in files_with_unmarked_tests():
        suites = {suite_of_file(file)}
        if suites == {"shards"} and file in cited:
            suites.add("integration")
        if suites == {"fast"} and may_have_marker(file, "needs"):
            suites.add("integration")
        if suite in suites:
            files.append(file)
    return files


def parts_in_shards() -> list[Part]:
    """Return what the shards run. They repeat a guarantee's test, because later tests of its file may build on it."""
    unmarked = [Part(file) for file in files_with_unmarked_tests() if suite_of_file(file) == "shards"]
    exhaustive = [Part(file, is_exhaustive=True) for file in all_files() if may_have_marker(file, "exhaustive")]
    return unmarked + exhaustive
