"""Other CAs and another token for a living cluster: killed runs go on, and no secret can be read meanwhile."""

import json
import sys
from collections.abc import Iterator

import pytest
import yaml

from talos_stacks.lifecycle.rotation.spec import KINDS
from tests.e2e.support.killing import Seen, kill_when, recover
from tests.e2e.support.leaks import Processes, files, leaks, secrets_of
from tests.e2e.support.rehearsal import CHECKOUT, Json, Rehearsal

pytestmark = pytest.mark.stack

ROTATED = "RotatedSecrets rotated-secrets"


@pytest.fixture(scope="module")
def living(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["rollout"] = {"timeout": 60, "workersAtOnce": 2}
    with rehearsal.living():
        yield rehearsal


def rotate(living: Rehearsal, count: int) -> None:
    living.topology["secrets"] = {"generate": True, "rotations": dict.fromkeys(KINDS, count)}
    living.save()


def talos_stacks(living: Rehearsal, *arguments: str) -> str:
    return living.command(
        sys.executable, "-m", "talos_stacks.cli", *arguments, "--project", str(living.project), "--stack", "lab"
    )


def nodes_of(living: Rehearsal) -> list[str]:
    """Ask Kubernetes for its Nodes with the kubeconfig that the stack puts out."""
    file = living.run.folder / "kubeconfig"
    file.write_text(living.outputs(secrets=True)["kubeconfig"])
    return sorted(json.loads(living.command(sys.executable, str(CHECKOUT / "tests/e2e/support/nodes.py"), str(file))))


def rotated(living: Rehearsal) -> tuple[Json, set[tuple[str, ...]]]:
    """What is on record of the rotated secrets, and those that configurations have; none accepts another CA."""
    state = living.state(show_secrets=True)
    (made,) = (each["outputs"] for each in state if each["type"].endswith(":RotatedSecrets"))
    mains: list[Json] = [next(iter(yaml.safe_load_all(text))) for text in living.configurations().values()]
    assert not [main for main in mains if "acceptedCAs" in main["machine"] or "acceptedCAs" in main["cluster"]]
    clusters = [(main["machine"]["ca"]["crt"], main["cluster"]) for main in mains]
    return made, {(crt, cluster["ca"]["crt"], cluster["token"]) for crt, cluster in clusters}


def killed_after(living: Rehearsal, configurations: int) -> None:
    """Kill an `up` when machines took so many configurations of it, and recover."""
    last = len(living.journal("configuration")) + configurations

    def now(seen: Seen) -> bool:
        return seen.events.count("configuration") >= last

    seen = kill_when(living, now)
    assert seen is not None and ROTATED in seen.recorded
    recover(living)


@pytest.mark.parametrize(
    ("count", "kills"),
    [
        pytest.param(1, [8], id="once"),
        pytest.param(2, [1] * 35, id="after-each-step", marks=[pytest.mark.exhaustive, pytest.mark.timeout(1800)]),
    ],
)
def test_all_are_rotated_and_runs_that_are_killed_go_on(living: Rehearsal, count: int, kills: list[int]) -> None:
    """Three steps for each CA and one for the token are 35 configurations of five machines."""
    reboots = len(living.journal("reboot"))
    rotate(living, count)
    with Processes() as processes:
        for configurations in kills:
            killed_after(living, configurations)
        made, (before,) = rotated(living)
        living.up()
    after, (new,) = rotated(living)
    assert after == made, "a run that goes on makes no other CA"
    assert not set(new) & set(before)
    assert len(living.journal("reboot")) == reboots and living.journal("violation") == []
    assert talos_stacks(living, "diff") == "no difference (5 nodes)\n"
    assert len(nodes_of(living)) == len(living.topology["nodes"])
    assert living.steps() == {}
    shown = [*files(living.run.folder, living.project), *processes.shown()]
    assert leaks(secrets_of(living), shown) == []
