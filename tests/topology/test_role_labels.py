"""Any role can have node-role.kubernetes.io labels. A worker's config has an annotation in place of each."""

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.lifecycle.inspection.node_marks import Mark, marks_in
from talos_stacks.machineconfig import make_plan
from talos_stacks.topology import load
from tests.versions import CONTRACT_1_13, DEFAULT

LABEL = "node-role.kubernetes.io/edge"
ROLES = {"controlplane": {}, "own-plane": {"machineType": "controlplane"}, "worker": {}, "system": {}, "gpu": {}}


def cluster(labels, versions=DEFAULT):
    """Return a cluster with one node of each role, which has the role's name. ``labels`` is by role."""
    return {
        "name": "demo",
        "versions": versions,
        "network": {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254", "vip": "192.0.2.100", "interface": "eth0"},
        "platform": {"kind": "bare-metal"},
        "roles": {role: entry | {"labels": labels.get(role, {})} for role, entry in ROLES.items()},
        "nodes": [
            {"name": name, "role": role, "address": f"192.0.2.{number}", "installDisk": {"serial": "a"}}
            for number, (name, role) in enumerate([*zip(ROLES, ROLES, strict=True), ("third", "controlplane")], 1)
        ],
    }


@pytest.mark.parametrize("versions", [DEFAULT, CONTRACT_1_13])
@pytest.mark.parametrize("others", [{}, {"example.net/pool": "a"}])
def test_only_a_control_plane_has_the_label_in_its_config(versions, others, tmp_path):
    plan = make_plan(cluster({role: {LABEL: "yes", **others} for role in ROLES}, versions), patches=tmp_path)
    for node in plan.topology.nodes:
        text = plan.final_config(node).text
        assert marks_in(text) >= {Mark(*item) for item in {LABEL: "yes", **others}.items()}
        assert (LABEL in text, "node-role.talos-stacks.dev/edge" in text) == (
            node.is_controlplane,
            not node.is_controlplane,
        )
    system = marks_in(plan.final_config(plan.topology.node("system")).text)
    assert system >= {Mark("talos-stacks/role", "system"), Mark("CriticalAddonsOnly", "true", "NoSchedule")}


def test_project_that_disables_the_patch_learns_that_the_label_is_not_applied(tmp_path):
    (tmp_path / "all").mkdir()
    (tmp_path / "all/44-role.yaml.j2.disabled").touch()
    with pytest.raises(FindingsError, match=r"roles\.worker\.labels"):
        make_plan(cluster({"worker": {LABEL: ""}}), patches=tmp_path)


@pytest.mark.parametrize("role", ["worker", "system", "gpu"])
def test_worker_cannot_have_another_reserved_label(role):
    control_plane = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"]
    reserved = [*control_plane, "node-restriction.kubernetes.io/a", "a.node-role.kubernetes.io/b"]
    with pytest.raises(FindingsError) as error:
        load(cluster({role: dict.fromkeys(reserved, "")}))
    assert all(f"roles.{role}.labels: has {label}, which" in str(error.value) for label in reserved)


@pytest.mark.parametrize("role", ["controlplane", "own-plane"])
def test_control_plane_can_be_a_master(role):
    labels = {"node-role.kubernetes.io/master": ""}
    assert load(cluster({role: labels})).node(role).known_role.labels == labels
