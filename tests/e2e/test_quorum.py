"""No update breaks etcd quorum, however often it is retried and whatever was done to the members manually.

The tests run in order on one cluster.
"""

import re
from collections.abc import Iterator

import pytest

from talos_stacks.simulator.machine.invariants import QUORUM
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.e2e.support.talos_api import remove_etcd_member, wipe_ephemeral

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

SHORT_TIMEOUT, LONG_TIMEOUT = 8, 120
"""``rollout.timeout`` for updates that must time out, and for those that must not."""
NAMES = ["lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03"]
SYSCTL = "machine:\n  sysctls:\n    vm.max_map_count: '{}'\n"


def remove_third_member(cluster: Rehearsal) -> None:
    cluster.call(remove_etcd_member, cluster.talosconfig(), cluster.node(NAMES[0])["address"], NAMES[2])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """A worker and three control planes. The third was removed from etcd but is still in the stack file."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["nodes"].pop()
    rehearsal.save()
    with rehearsal.deployed():
        rehearsal.topology["rollout"] = {"applyMode": "reboot", "timeout": SHORT_TIMEOUT}
        rehearsal.save()
        remove_third_member(rehearsal)
        yield rehearsal


def roll_out_sysctl(
    rehearsal: Rehearsal, number: int, *, folder: str = "all", fails: bool = False
) -> tuple[str, list[Json]]:
    """Set a sysctl in a patch folder. Return the update's output, and the journal entries of applied configs."""
    before = len(rehearsal.journal())
    rehearsal.patch(f"{folder}/90-change.yaml", SYSCTL.format(number))
    output = rehearsal.up(fails=fails)
    return output, [entry for entry in rehearsal.journal()[before:] if entry["event"] == "configuration"]


def test_reboot_of_one_of_two_voters_is_always_rejected(cluster: Rehearsal) -> None:
    for _ in range(2):
        output, applied = roll_out_sysctl(cluster, 262144, fails=True)
        assert {entry["machine"] for entry in applied} <= {NAMES[2]}, "only the non-voting node may change"
    votes = r"etcd has 2 voters \((\S+), (\S+)\), 2 up, quorum is 2 of 2, and 1 would remain without ([\w-]+)"
    quorum = re.search(votes, output)
    assert quorum and {quorum[1], quorum[2]} == set(NAMES[:2]) and quorum[3] in NAMES[:2], output
    assert f"are not voters: {NAMES[2]}" in output and f"make {NAMES[2]} a voter first" in output
    assert "remove-member" not in output and cluster.journal("violation") == []


def test_wiped_member_rejoins_and_two_control_planes_reboot_only_with_accept_quorum_loss(cluster: Rehearsal) -> None:
    cluster.call(wipe_ephemeral, cluster.talosconfig(), cluster.node(NAMES[2])["address"])
    cluster.topology["rollout"] = {"applyMode": "reboot", "timeout": LONG_TIMEOUT}
    cluster.save()
    _, applied = roll_out_sysctl(cluster, 262144)
    assert {entry["machine"] for entry in applied} >= set(NAMES[:2])
    assert cluster.journal("violation") == []

    remove_third_member(cluster)
    removed = cluster.topology["nodes"].pop(2)
    cluster.save()
    cluster.forget(removed["name"])
    output, applied = roll_out_sysctl(cluster, 262145, fails=True)
    assert applied == [] and "must reboot for the new machine config" in output and "nothing was changed" in output
    cluster.patch("all/90-change.yaml", SYSCTL.format(262144))
    output, applied = roll_out_sysctl(cluster, 262145, folder=f"node/{NAMES[0]}", fails=True)  # It may be a repair.
    assert applied == [] and cluster.journal("violation") == []
    assert "add a third control plane first" in output and "rollout.acceptQuorumLoss: true" in output
    assert re.search(r"etcd has 2 voters .*, 2 up, quorum is 2 of 2, and 1 would remain without \S+", output)
    waited = re.search(r"waited (\d+) s", output)
    assert waited and int(waited[1]) < LONG_TIMEOUT, "the update must fail at once, because waiting cannot help"
    cluster.topology["rollout"]["acceptQuorumLoss"] = True
    cluster.save()
    warning = "allows etcd and the Kubernetes API to stop while one of the 2 control plane nodes is down"
    assert warning in cluster.pulumi("preview")
    _, applied = roll_out_sysctl(cluster, 262145)
    assert {entry["machine"] for entry in applied} >= set(NAMES[:2])
    assert {entry["invariant"] for entry in cluster.journal("violation")} == {QUORUM}, "only the accepted violation"
