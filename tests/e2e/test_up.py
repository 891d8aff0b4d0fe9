"""`talos-stacks up` creates a cluster, and finishes an upgrade after a failure, Ctrl-C and a kill."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import pytest

from talos_stacks.core.internal_variables import LAB_PREFIX
from tests.e2e.support.killing import kill_and_recover, orphaned_processes
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal
from tests.e2e.support.upgrades import CONTROL_PLANES, assert_converged, installations, reboot_order, set_talos_version
from tests.versions import NEXT_TALOS_PATCH
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

WORKER = "lab-worker-01"


@pytest.fixture
def cluster(rehearsal: Rehearsal, monkeypatch: pytest.MonkeyPatch) -> Rehearsal:
    monkeypatch.setenv("CI", "")  # in CI, no lock is known to be stale
    return rehearsal


@contextmanager
def waiting_for_worker(cluster: Rehearsal, *arguments: str, until: str = "waiting") -> Iterator[subprocess.Popen[str]]:
    """Start an update in its own process group, and read its output until a word of the worker's progress."""
    command = ["env", "--default-signal=INT", sys.executable, "-m", "talos_stacks.cli", *arguments, "--yes"]
    streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with cluster.spawn(*command, "--project", str(cluster.project), **streams, text=True, start_new_session=True) as up:
        try:
            assert any(line.split()[1:3] == [WORKER, until] for line in up.stdout)
            yield up
        finally:
            with suppress(ProcessLookupError):
                os.killpg(up.pid, signal.SIGKILL)


def start(cluster: Rehearsal, *names: str) -> None:
    """Start a lab with only these nodes."""
    cluster.topology["nodes"] = [cluster.node(name) for name in names]
    cluster.write()
    cluster.start()


@pytest.mark.timeout(2400)
def test_upgrade_is_finished_after_a_failure_an_interruption_and_a_kill(
    cluster: Rehearsal, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Pulumi is killed at each step of a control plane's upgrade, and the command while the worker reboots."""
    monkeypatch.setenv(LAB_PREFIX, "talos-stacks lab run --stack lab --")  # as `lab run` does
    nodes = [*CONTROL_PLANES, WORKER]
    start(cluster, *nodes)
    assert f"{WORKER}: configured" in cluster.cli("up", "--yes")

    since = set_talos_version(cluster, NEXT_TALOS_PATCH)
    cluster.fault(WORKER, "image-missing")
    failed = cluster.cli("up", "--yes", fails=True)
    assert "Drained and rebooted: " in failed and "hook" not in failed
    assert f"{WORKER} (127.0.10.21): cannot pull" in failed and "-- talos-stacks up --stack lab" in failed
    cluster.clear(WORKER, "image-missing")

    for event in ("installed", "reboot", "boot"):
        kill_and_recover(cluster, event)

    cluster.fault(WORKER, "never-back")
    with waiting_for_worker(cluster, "up") as up:
        assert "an update of lab is still running" in cluster.cli("up", "--yes", fails=True)
        os.killpg(up.pid, signal.SIGINT)
        interrupted = up.stdout.read()
        assert up.wait(LONGEST_RUN) == 130
    assert f": runs Talos {NEXT_TALOS_PATCH}" in interrupted and f"not finished  {WORKER}: upgrading" in interrupted
    assert "To resume, run: talos-stacks lab run --stack lab" in interrupted and "error" not in interrupted

    with waiting_for_worker(cluster, "up") as up:
        os.killpg(up.pid, signal.SIGKILL)
    eventually(lambda: not orphaned_processes(cluster), what="the exit of the killed update's processes")
    cluster.clear(WORKER, "never-back")
    cluster.power(WORKER, "cycle")
    resumed = cluster.cli("up", "--yes")
    assert "==> recovered lab" in resumed and "The update of lab succeeded" in resumed
    assert installations(cluster, since) == {(name, NEXT_TALOS_PATCH): 1 for name in nodes}
    assert sorted(set(reboot_order(cluster, since))) == nodes
    assert_converged(cluster)

    logs = [*(cluster.project / ".engine/logs/lab").glob("*.log")]
    assert len(logs) == 5 and {log.stat().st_mode & 0o777 for log in logs} == {0o600}
    assert not any(key in log.read_text() for log in logs for key in ("PRIVATE KEY", "LS0tLS1CRUdJTi"))


def test_killed_replacement_does_not_erase_the_rejoined_node_and_rotation_runs_like_up(cluster: Rehearsal) -> None:
    start(cluster, CONTROL_PLANES[0], WORKER)
    cluster.cli("up", "--yes")
    with waiting_for_worker(cluster, "replace", WORKER, until="configured") as replace:
        os.killpg(replace.pid, signal.SIGKILL)
    eventually(lambda: not orphaned_processes(cluster), what="the exit of the killed update's processes")
    assert f"resuming the replacement of {WORKER}" in cluster.cli("replace", WORKER, "--yes")
    assert cluster.machines_with("reset") == [WORKER] and cluster.steps() == {}

    assert f"{WORKER}: left the cluster, configured" in cluster.cli("replace", WORKER, "--yes")
    assert cluster.machines_with("reset") == [WORKER, WORKER]
    assert "cluster: secrets rotated" in cluster.cli("rotate-token", "--yes")
    assert cluster.journal("violation") == []
