"""Kill the first update at any point: after ``recover``, the next one converges with the original secrets."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.support.killing import Progress, checkpoint, kill_when, locks, read_progress, recover, state_file
from tests.e2e.support.rehearsal import Rehearsal, kind_and_name

pytestmark = pytest.mark.stack

SECRETS = "Secrets machine-secrets"
PROVIDER_RESOURCES = ("Secrets", "Schematic", "ConfigurationApply", "Bootstrap", "Kubeconfig")
NewRehearsal = Callable[[], Rehearsal]


@pytest.fixture
def new_lab(tmp_path: Path) -> Iterator[NewRehearsal]:
    """A function that stops the previous lab and starts a new one. One worker is enough: the risks are in etcd."""
    labs: list[Rehearsal] = []

    def new() -> Rehearsal:
        if labs:
            labs[-1].down()
        labs.append(Rehearsal(tmp_path / str(len(labs))))
        labs[-1].topology["nodes"].pop()
        labs[-1].save()
        labs[-1].start()
        return labs[-1]

    yield new
    for rehearsal in labs[-1:]:
        rehearsal.down()


@pytest.mark.search
def test_repeatedly_killed_update_converges_with_one_bootstrap(new_lab: NewRehearsal) -> None:
    """One cluster's update is killed after each step, and during each kind of provider operation.

    Each update checks the previous recovery, because it must get at least one step further. The machines have more
    time here than after a single kill, so ``test_first_update_killed_after_any_step_converges`` covers that case.
    """
    rehearsal = new_lab()
    interrupted: set[str] = set()
    secrets: Any = None
    while (progress := kill_at_next_point(rehearsal, interrupted)) is not None:
        secrets = secrets or certificates(rehearsal)
        assert_recovers(rehearsal, progress, secrets)
    assert_converged(rehearsal, secrets)
    assert set(PROVIDER_RESOURCES) == interrupted


@pytest.mark.parametrize(
    "is_reached",
    [
        pytest.param(lambda progress: "etcd-bootstrap" in progress.events, id="after-bootstrap"),
        pytest.param(
            lambda progress: "configuration" in progress.events, id="after-first-apply", marks=pytest.mark.exhaustive
        ),
        pytest.param(
            lambda progress: "Kubeconfig kubeconfig" in progress.pending,
            id="during-health-check",
            marks=pytest.mark.exhaustive,
        ),
    ],
)
def test_first_update_killed_at_a_risky_point_converges(
    is_reached: Callable[[Progress], bool], new_lab: NewRehearsal
) -> None:
    rehearsal = new_lab()
    progress = kill_when(rehearsal, is_reached)
    assert progress is not None, "the update finished before the kill"
    secrets = certificates(rehearsal)
    assert_recovers(rehearsal, progress, secrets)
    rehearsal.up()
    assert_converged(rehearsal, secrets)


@pytest.mark.search
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("first", [1, 2, 3, 4])
def test_first_update_killed_after_any_step_converges(new_lab: NewRehearsal, first: int) -> None:
    """Each case takes every fourth step, so that it ends within its timeout."""
    rehearsal = new_lab()
    rehearsal.up()
    for steps in range(first, len(read_progress(rehearsal).recorded) + 1, 4):
        assert_survives_kill_after(steps, new_lab)


@pytest.mark.exhaustive
def test_recover_needs_force_while_the_lock_holder_may_be_alive(rehearsal: Rehearsal) -> None:
    """Pulumi was also killed while it wrote the attributes file of the state."""
    rehearsal.start()
    rejections: list[str] = []

    def try_recovery(progress: Progress) -> bool:
        if SECRETS not in progress.recorded:
            return False
        rejections.append(rejected_recovery(rehearsal))
        return True

    progress = kill_when(rehearsal, try_recovery)
    assert progress is not None
    state, secrets = state_file(rehearsal).read_bytes(), certificates(rehearsal)
    assert "an update of lab is still running" in rejections[0] and "nothing was changed" in rejections[0]

    (lock,) = locks(rehearsal)
    lock.write_text(json.dumps(json.loads(lock.read_text()) | {"hostname": "elsewhere"}))
    rejection = rejected_recovery(rehearsal)
    assert "@elsewhere (pid" in rejection and "talos-stacks recover --stack lab --force" in rejection
    assert state_file(rehearsal).read_bytes() == state and locks(rehearsal) == [lock]

    attributes = state_file(rehearsal).with_suffix(".json.attrs")
    attributes.write_text("")
    assert "EOF" in rehearsal.pulumi("stack", "export", fails=True), "Pulumi cannot read the state before a recovery"
    assert_recovers(rehearsal, progress, secrets, "--force")
    assert not attributes.exists() or attributes.read_text()
    assert recover(rehearsal).startswith("nothing to recover")


def kill_at_next_point(rehearsal: Rehearsal, interrupted: set[str]) -> Progress | None:
    """Kill the next update after a new step, or during a kind of operation that has not been interrupted yet."""
    before = read_progress(rehearsal).recorded

    def is_reached(progress: Progress) -> bool:
        kinds = {name.split()[0] for name in progress.pending} & set(PROVIDER_RESOURCES)
        new = kinds - interrupted
        interrupted.update(new)
        return bool(new or progress.recorded - before)

    return kill_when(rehearsal, is_reached)


def assert_survives_kill_after(steps: int, new_lab: NewRehearsal) -> None:
    """Kill a first update after that many steps, then recover and finish it."""
    for _ in range(10):  # On a busy host, Pulumi can record two steps before the observer gets the CPU.
        rehearsal = new_lab()
        progress = kill_when(rehearsal, lambda progress: len(progress.recorded) >= steps)
        assert progress is not None
        if len(progress.recorded) == steps:
            break
    else:
        raise AssertionError(f"no update could be killed right after step {steps}")
    secrets = certificates(rehearsal)
    assert_recovers(rehearsal, progress, secrets)
    rehearsal.up()
    assert_converged(rehearsal, secrets)


def assert_recovers(rehearsal: Rehearsal, progress: Progress, secrets: Any, *options: str) -> None:
    """Recover, and assert that the state keeps its resources and secrets and has no pending operations."""
    output = recover(rehearsal, *options)
    assert "lock removed" in output
    assert all(name in output for name in progress.pending)
    after = read_progress(rehearsal)
    assert after.recorded == progress.recorded
    assert not after.pending
    assert certificates(rehearsal) == secrets
    assert rehearsal.journal("violation") == []


def assert_converged(rehearsal: Rehearsal, secrets: Any) -> None:
    """Assert that the cluster is complete, was bootstrapped once, and has the first secrets that were stored."""
    assert secrets is None or certificates(rehearsal) == secrets
    assert [entry["machine"] for entry in rehearsal.journal("etcd-bootstrap")] == ["lab-controlplane-01"]
    assert rehearsal.journal("violation") == rehearsal.journal("defect") == []
    assert rehearsal.steps() == {}
    assert len(rehearsal.outputs(secrets=True)["kubeconfig"]) > 1000


def certificates(rehearsal: Rehearsal) -> Any:
    """Return the CA certificates, which the state holds in plaintext, or None before the secrets exist."""
    for resource in checkpoint(rehearsal).get("resources") or []:
        if kind_and_name(resource["urn"]) == SECRETS:
            certs = resource["outputs"]["machineSecrets"]["certs"]
            return {name: certs[name]["cert"] for name in ("etcd", "k8s", "k8sAggregator", "os")}
    return None


def rejected_recovery(rehearsal: Rehearsal) -> str:
    with pytest.raises(AssertionError) as failure:
        recover(rehearsal)
    return str(failure.value)
