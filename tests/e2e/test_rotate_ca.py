"""Rotate the CAs and the token of a running cluster: killed updates resume, and no secret is exposed."""

from collections.abc import Iterator

import pytest

from talos_stacks.machinery import parse_configuration
from talos_stacks.state.resource import KINDS
from tests.e2e.support.killing import kill_and_recover, read_progress
from tests.e2e.support.kubernetes_api import node_leftovers
from tests.e2e.support.leaks import ProcessWatcher, leftover_files, secrets_of
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.e2e.support.small import small_cluster
from tests.leak_search import leaks
from tests.versions import CONTRACT_1_15

pytestmark = pytest.mark.stack

ROTATED = "RotatedSecrets rotated-secrets"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology |= {"versions": dict(CONTRACT_1_15), "rollout": {"timeout": 60, "workersAtOnce": 2}}
    with rehearsal.deployed():
        yield rehearsal


def request_rotation(cluster: Rehearsal) -> None:
    """Increment every rotation counter in the stack file."""
    counters = cluster.topology.get("secrets", {}).get("rotations", {})
    cluster.topology["secrets"] = {"rotations": {kind: counters.get(kind, 0) + 1 for kind in KINDS}}
    cluster.save()


def secrets_in_state(cluster: Rehearsal) -> tuple[Json, set[tuple[str, ...]]]:
    """Return the generated secrets, and the CAs and token of the machine configs. None may accept a second CA."""
    state = cluster.state(show_secrets=True)
    (generated,) = (resource["outputs"] for resource in state if resource["type"].endswith(":RotatedSecrets"))
    configs = [parse_configuration(text) for text in cluster.configurations().values()]
    assert not any(config.find(section, "acceptedCAs") for config in configs for section in ("machine", "cluster"))
    fields = (("machine", "ca", "crt"), ("cluster", "ca", "crt"), ("cluster", "token"))
    return generated, {tuple(config.find(*field) for field in fields) for config in configs}


@pytest.mark.parametrize(
    "kills",
    [
        pytest.param([8], id="once"),
        pytest.param([1] * 44, id="after-each-step", marks=[pytest.mark.search, pytest.mark.timeout(3600)]),
    ],
)
def test_killed_rotation_resumes_with_the_same_new_secrets(cluster: Rehearsal, kills: list[int]) -> None:
    """``kills`` has the number of applies before each kill. A node gets three per CA that it has, and one more."""
    reboots = len(cluster.journal("reboot"))
    request_rotation(cluster)
    with ProcessWatcher() as processes:
        for applies in kills:
            kill_and_recover(cluster, "configuration", applies)
            assert ROTATED in read_progress(cluster).recorded
        generated, (old,) = secrets_in_state(cluster)
        cluster.up()
    generated_after, (new,) = secrets_in_state(cluster)
    assert generated_after == generated, "a resumed update must not generate another CA"
    assert not set(new) & set(old)
    assert len(cluster.journal("reboot")) == reboots and cluster.journal("violation") == []
    assert cluster.cli("diff") == "no difference (5 nodes)\n"
    assert len(cluster.call(node_leftovers, cluster.kubeconfig())) == len(cluster.topology["nodes"])
    assert cluster.steps() == {}
    exposed = [*leftover_files(cluster.run.folder, cluster.project), *processes.exposed()]
    assert leaks(secrets_of(cluster), exposed) == []


def test_dead_node_keeps_a_rotation_from_beginning_until_it_is_replaced(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("proxmox") | {"rollout": {"timeout": 30}}
    rehearsal.save()
    with rehearsal.deployed():
        dead = next(node["name"] for node in rehearsal.topology["nodes"] if node["role"] == "worker")
        rehearsal.power(dead, "off")
        rehearsal.topology["secrets"] = {"rotations": {"talos": 1}}
        rehearsal.save()
        assert "nothing was changed: the rotation of the Talos CA needs every node" in rehearsal.up(fails=True)
        assert ROTATED not in read_progress(rehearsal).recorded
        rehearsal.cli("replace", dead, "--yes")
        assert len(secrets_in_state(rehearsal)[1]) == 1 and rehearsal.steps() == {}
