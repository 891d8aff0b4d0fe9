"""Repairs that need a whole stack: a lost state, a full etcd, a lost control plane disk, and new names."""

import json
import re

import pytest

from talos_stacks.core import tokens
from talos_stacks.lifecycle.snapshots import settings
from talos_stacks.state import StateIndex
from tests.documents import document
from tests.e2e.support import etcd_api
from tests.e2e.support.lost_state import LostState
from tests.e2e.support.patches import token_issuer
from tests.e2e.support.rehearsal import Rehearsal, kind_and_name
from tests.e2e.support.small import OPEN_FORWARDS, small_cluster
from tests.e2e.support.talos_api import reset_node
from tests.simulator.machine.etcd_load import MIB, quota_patch
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

CONTROL_PLANE, ADDRESS = "small-controlplane", "10.30.0.111"


def use_small_cluster(rehearsal: Rehearsal, kind: str, **settings: object) -> None:
    rehearsal.topology = small_cluster(kind) | {"rollout": {"timeout": 60}} | settings
    rehearsal.save()


def test_lost_state_is_rebuilt_with_its_vms_and_rotated_secrets(rehearsal: Rehearsal) -> None:
    use_small_cluster(rehearsal, "proxmox", secrets={"rotations": {"talos": 1, "token": 1}})
    with rehearsal.deployed():
        lost = LostState(rehearsal)
        assert "--talosconfig FILE` rebuilds the state" in rehearsal.cli("recover", fails=True)
        output = lost.recover()
        assert "rebuilt the state" in output and "etcd imported" in output, output
        assert "etcd bootstrapped" not in output and ": configured" not in output
        lost.assert_nothing_changed()
        assert "nothing to rebuild" in lost.recover()


def test_rebuild_discards_new_secrets_and_stops_at_a_pending_change(rehearsal: Rehearsal) -> None:
    use_small_cluster(rehearsal, "bare-metal")
    with rehearsal.deployed():
        lost = LostState(rehearsal)
        rehearsal.pulumi("stack", "init", rehearsal.stack)
        assert "already answers as another Kubernetes cluster" in rehearsal.up(fails=True)
        # With an endpoint that is down, the update gets far enough to store new secrets.
        use_small_cluster(rehearsal, "bare-metal", rollout={"timeout": 5}, endpoint="https://10.30.0.9:6443")
        rehearsal.up(fails=True)
        use_small_cluster(rehearsal, "bare-metal")
        rehearsal.patch("all/90-pending.yaml", "machine: {env: {PENDING: 'yes'}}\n")
        output = lost.recover(fails=True)
        assert "discarded a state" in output and "has another config in machine.env" in output
        (rehearsal.project / "patches/all/90-pending.yaml").unlink()
        lost.recover()
        lost.assert_nothing_changed()


@pytest.mark.parametrize("kind", ["bare-metal", "proxmox"])
def test_node_that_is_left_out_after_a_rejected_rebuild_is_not_erased(rehearsal: Rehearsal, kind: str) -> None:
    use_small_cluster(rehearsal, kind, allowSchedulingOnControlPlanes=True)
    with rehearsal.deployed():
        lost = LostState(rehearsal)
        rehearsal.patch("worker/90-pending.yaml", "machine: {env: {PENDING: 'yes'}}\n")
        assert "has another config in machine.env" in lost.recover(fails=True)
        (rehearsal.project / "patches/worker/90-pending.yaml").unlink()
        del rehearsal.topology["nodes"][1]
        rehearsal.save()
        assert "rebuilt the state" in lost.recover()
        assert rehearsal.steps() == {}
        assert rehearsal.machines_with("reset") == rehearsal.machines_with("deleted") == []


def test_rebuild_corrects_memberships_that_have_no_config(rehearsal: Rehearsal) -> None:
    use_small_cluster(rehearsal, "bare-metal")
    with rehearsal.deployed():
        deployed = json.loads(rehearsal.pulumi("stack", "export"))
        lost = LostState(rehearsal)
        kinds = (tokens.CONFIGURATION_APPLY, tokens.RELEASE, tokens.BOOTSTRAP, tokens.KUBECONFIG)
        resources = StateIndex.of_deployment(deployed["deployment"]).without(lambda item: item.type in kinds)
        for membership in (item for item in resources if item["type"] == tokens.MEMBERSHIP):
            membership["outputs"]["machineType"] = "worker"
        deployed["deployment"]["resources"] = resources
        (file := rehearsal.project / "state.json").write_text(json.dumps(deployed))
        rehearsal.pulumi("stack", "init", rehearsal.stack)
        rehearsal.pulumi("stack", "import", "--file", str(file))
        assert "removed the nodes of an unfinished attempt" in lost.recover()
        lost.assert_nothing_changed()


def add_openstack_ids(topology, ids):
    topology["platform"]["network"] = {"id": ids["Network network"], "subnet": ids["Subnet subnet"]}
    del topology["platform"]["externalNetwork"]
    for node in topology["nodes"]:
        node |= {"adopt": ids[f"Instance {node['name']}"], "port": ids[f"Port {node['name']}"]}


def add_scaleway_ids(topology, ids):
    topology["platform"]["privateNetwork"] = ids["PrivateNetwork network"]
    del topology["platform"]["gateway"]["ip"]
    topology["platform"]["gateway"]["id"] = ids["PublicGateway gateway"]
    kinds = {"id": "Server", "privateNic": "PrivateNic", "address": "Ip"}
    for node in topology["nodes"]:
        node["adopt"] = {key: ids[f"{kind} {node['name']}"] for key, kind in kinds.items()}


@pytest.mark.parametrize(("kind", "add_ids"), [("openstack", add_openstack_ids), ("scaleway", add_scaleway_ids)])
def test_cloud_gets_no_second_cluster_while_ids_are_missing(rehearsal: Rehearsal, kind, add_ids) -> None:
    use_small_cluster(rehearsal, kind)
    if kind == "scaleway":
        rehearsal.topology |= OPEN_FORWARDS
        rehearsal.topology["platform"] |= {"talosApi": {"open": "during-up"}}
        rehearsal.save()
    with rehearsal.deployed():
        ids = {kind_and_name(item["urn"]): item.get("id", "").rpartition("/")[2] for item in rehearsal.state()}
        lost = LostState(rehearsal)
        for output in (lost.recover(fails=True), rehearsal.up(fails=True)):
            assert "nodes[1].adopt: is missing, so the resource would be created again" in output
        add_ids(rehearsal.topology, ids)
        rehearsal.save()
        lost.recover()
        lost.assert_nothing_changed()


@pytest.mark.parametrize("count", [1, 3])
def test_quota_is_raised_during_the_alarm(rehearsal: Rehearsal, count: int) -> None:
    use_small_cluster(rehearsal, "bare-metal")
    nodes = rehearsal.topology["nodes"]
    nodes += [
        nodes[0] | {"name": f"small-cp-{index}", "address": f"10.30.0.11{index + 1}"} for index in range(1, count)
    ]
    if count > 1:
        rehearsal.topology["network"] |= {"vip": "10.30.0.5", "interface": "eth0"}
    rehearsal.save()
    rehearsal.patch("controlplane/90-quota.yaml", quota_patch(4 * MIB))
    with rehearsal.deployed():
        since = len(rehearsal.journal())
        identity = etcd_api.talos_identity(rehearsal.run.folder)
        rehearsal.call(etcd_api.fill, identity, ADDRESS)
        assert "NOSPACE" in rehearsal.cli_result("etcd", "status").stdout
        rehearsal.patch("controlplane/90-quota.yaml", quota_patch(4096 * MIB))
        assert "etcd has a NOSPACE alarm" in rehearsal.cli("up", "--yes")
        control_planes = [node["name"] for node in nodes if node["role"] == "controlplane"]
        assert sorted(rehearsal.machines_with("etcd-up", since)) == sorted(control_planes)
        assert rehearsal.machines_with("boot", since) == []
        assert "cleared the NOSPACE alarm" in rehearsal.cli("etcd", "disarm")
        rehearsal.call(etcd_api.write, identity, ADDRESS)
        rehearsal.cli("etcd", "status")


def test_dead_node_retires_while_a_new_one_is_broken_and_each_update_fails(rehearsal: Rehearsal) -> None:
    use_small_cluster(rehearsal, "proxmox", allowSchedulingOnControlPlanes=True)
    with rehearsal.deployed():
        dead = rehearsal.topology["nodes"][1]
        new = dead | {"name": "new", "address": "10.30.0.131", "vmId": 931}
        waiver = {"check": "unknown-argument", "reason": "a broken kubelet"}
        rehearsal.topology["nodes"].append(new)
        rehearsal.topology |= {"rollout": {"timeout": 15}, "waivers": [waiver]}
        rehearsal.save()
        rehearsal.patch("node/new/90-kubelet.yaml", document("KubeletConfig", extraArgs={"no-such-flag": "x"}))
        rehearsal.cli("up", "--yes", fails=True)

        rehearsal.power(dead["name"], "off")
        dead["retire"] = True
        rehearsal.save()
        for _ in range(2):
            output = " ".join(rehearsal.cli("up", "--yes", fails=True).split())
            error = output.partition("error: ")[2]
            assert "new: it has not passed its health gate since its last change; fix the cause or set `retire" in error
            assert rehearsal.machines_with("deleted") == [dead["name"]]

        new["retire"] = True
        del rehearsal.topology["waivers"]
        rehearsal.save()
        (rehearsal.project / "patches/node/new/90-kubelet.yaml").unlink()
        rehearsal.cli("up", "--yes")


def test_only_control_plane_is_restored_to_an_empty_disk(rehearsal: Rehearsal, tmp_path) -> None:
    identity, snapshot = tmp_path / "identity", str(tmp_path / "snapshot.db.age")
    identity.write_text(settings.new_identity())
    backup = {"recipients": [settings.recipient_of(identity.read_text())], "to": "backups"}
    use_small_cluster(rehearsal, "bare-metal", backup=backup, nodes=small_cluster("bare-metal")["nodes"][:1])
    with rehearsal.deployed():
        since = len(rehearsal.journal())
        rehearsal.cli("etcd", "snapshot", "--out", snapshot)
        rehearsal.call(reset_node, rehearsal.talosconfig(), ADDRESS, False)
        eventually(lambda: rehearsal.machines_with("maintenance", since), what="maintenance mode")
        with rehearsal.confirming(CONTROL_PLANE):
            rehearsal.cli("etcd", "restore", snapshot, "--identity", str(identity), "--yes")
        assert rehearsal.machines_with("etcd-restored") == [CONTROL_PLANE] and rehearsal.steps() == {}


def test_new_name_and_endpoint_need_no_manual_state_edit(rehearsal: Rehearsal) -> None:
    nodes, old = small_cluster("proxmox")["nodes"][:1], f"https://{ADDRESS}:6443"
    use_small_cluster(rehearsal, "proxmox", nodes=nodes)
    with rehearsal.deployed():
        rehearsal.patch("controlplane/90-issuer.yaml", token_issuer(old))
        rehearsal.topology["network"]["vip"] = "10.30.0.5"
        rehearsal.topology["name"] = "renamed"
        rehearsal.save()
        assert "renamed small to renamed in the state" in rehearsal.cli("up", "--yes")
        servers = re.findall(r"server: (\S+)", rehearsal.kubeconfig())
        assert servers == ["https://10.30.0.5:6443"]
