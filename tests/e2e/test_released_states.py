"""The program takes over the stacks of every release, and replaces, deletes and reboots nothing.

The unmarked cases open one state of most earlier formats, and update a running cluster of the newest.
"""

import json
import sys
from itertools import product

import pytest
import yaml

from tests.compatibility.releases import (
    FORMAT_1,
    FORMAT_2,
    FORMAT_3,
    FORMAT_4,
    FORMAT_5,
    FORMAT_6,
    FORMAT_7,
    FORMAT_8,
    FORMAT_9,
    FORMAT_10,
    FORMAT_11,
    RELEASES,
    since,
    unpack,
)
from tests.e2e.support.rehearsal import Rehearsal, first_json, kind_and_name
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.usefixtures("lab_imports"), pytest.mark.smoke]

DISRUPTIONS = {"boot", "etcd-bootstrap", "etcd-down", "etcd-left", "installed", "reboot", "reset", "wiped"}


def exhaustive(*values):
    """Return a case that runs only at night."""
    return pytest.param(*values, marks=pytest.mark.exhaustive)


@pytest.fixture
def open_stack(tmp_path):
    """Start a lab with the stack file, the patches and the state of a release. Its machines are not configured."""
    labs = []

    def start(release, stack):
        stored = unpack(release, tmp_path / "stored")
        lab = Rehearsal(tmp_path, stack, stored / "project")
        labs.append(lab)
        lab.start()
        for name in filter(None, (lab.foundation, stack)):
            file = stored / f"states/{name}.json"
            state = json.loads(file.read_text())
            salt = yaml.safe_load((lab.run.project / f"Pulumi.{name}.yaml").read_text())["encryptionsalt"]
            state["deployment"]["secrets_providers"]["state"]["salt"] = salt
            file.write_text(json.dumps(state))
            lab.pulumi("stack", "import", "--stack", name, "--file", str(file))
        for secret in stored.glob(f"secrets/{stack}/*"):
            lab.pulumi("config", "set", "--secret", secret.name, secret.read_text())
        return lab, file

    yield start
    for lab in labs:
        lab.down()


def changing_steps(lab, *options):
    """Return the steps of a preview that change a resource, after checking that none replaces or deletes one."""
    steps = first_json(lab.pulumi("preview", "--json", "--non-interactive", *options))["steps"]
    assert steps
    assert [(step["op"], step["urn"]) for step in steps if "replace" in step["op"] or "delete" in step["op"]] == []
    return [step for step in steps if step["op"] != "same"]


def preview(lab, *options):
    """Return the resources that would change."""
    return [kind_and_name(step["urn"]) for step in changing_steps(lab, *options)]


def is_bookkeeping(step):
    """Return whether a step only adds or updates a lifecycle resource, or changes how an unchanged config is sent."""
    kind = kind_and_name(step["urn"]).split()[0]
    if kind == "ConfigurationApply":
        return step["op"] == "update" and "machineConfigurationInput" not in step["diffReasons"]
    return kind in ("talos-lifecycle", "Membership", "Release", "Kubernetes", "Manifests")


def changed_resources(lab):
    """Return what would change in a stack and its foundation, except for what any new lab causes."""
    changes = preview(lab) + (preview(lab, "--stack", lab.foundation) if lab.foundation else [])
    # The providers get the credentials of the new lab, and a stack reference is read in every preview.
    others = ("openstack ", "proxmoxve ", "scaleway ", "talos-lifecycle ", "StackReference ")
    return sorted(name for name in changes if not name.startswith(others))


@pytest.mark.parametrize("release", [*map(exhaustive, RELEASES[:-1]), RELEASES[-1]])
def test_up_on_a_running_cluster_disrupts_no_node(release, open_stack):
    lab, state = open_stack(release, "lab")
    lab.command(sys.executable, "-m", "tests.e2e.support.restore_machines", str(state))
    eventually(lambda: len(lab.journal("kubelet-joined")) >= 5, within=120, what="a Node for each machine")
    if release in since(FORMAT_3):
        assert preview(lab) == []
    else:
        assert [step["urn"] for step in changing_steps(lab) if not is_bookkeeping(step)] == []
    if release in (FORMAT_4, FORMAT_5):  # Its first update made the Kubernetes resource depend on the applies.
        assert preview(lab, "--target", "**:ConfigurationApply::lab-worker-01") == []
    before = len(lab.journal())
    lab.up()
    assert [entry for entry in lab.journal()[before:] if entry["event"] in DISRUPTIONS] == []
    assert lab.journal("violation") == []
    assert preview(lab) == []


@pytest.mark.parametrize(
    ("release", "stack"),
    [(FORMAT_1, "homelab"), exhaustive(FORMAT_2, "homelab"), (FORMAT_2, "openstack")],
)
def test_preview_changes_no_vm(release, stack, open_stack):
    lab, _ = open_stack(release, stack)
    assert [name for name in preview(lab) if name.startswith(("VmLegacy ", "Instance "))] == []


@pytest.mark.parametrize("stack", ["home", *map(exhaustive, ("homelab", "openstack", "staging"))])
def test_format_3_previews_without_changes(stack, open_stack):
    lab, _ = open_stack(FORMAT_3, stack)
    # Only staging has a Secret, which leaves the configs of its control planes.
    applies = [f"ConfigurationApply staging-controlplane-0{number}" for number in (1, 2, 3)]
    expected = [*applies, "ManifestSecrets manifest-secrets", "Manifests manifests"] if stack == "staging" else []
    assert changed_resources(lab) == expected
    if lab.topology["platform"]["kind"] in ("proxmox", "openstack"):
        lab.pulumi("config", "set", "--path", "cluster.platform.insecure", "true")
        assert "platform.insecure: true would send the platform's credential" in lab.pulumi("preview", fails=True)


@pytest.mark.parametrize(
    ("release", "stack"),
    [
        (FORMAT_4, "homelab"),
        exhaustive(FORMAT_5, "homelab"),
        (FORMAT_6, "hosts"),
        (FORMAT_7, "hosts"),
        *(exhaustive(*case) for case in product((FORMAT_8, FORMAT_9, FORMAT_10), ("hosts", "openstack", "staging"))),
        (FORMAT_11, "hosts"),
        (FORMAT_11, "staging"),
        exhaustive(FORMAT_11, "openstack"),
        *(exhaustive(*case) for case in product((FORMAT_4, FORMAT_5, FORMAT_6, FORMAT_7), ("openstack", "staging"))),
    ],
)
def test_later_formats_preview_without_changes(release, stack, open_stack):
    lab, _ = open_stack(release, stack)
    assert changed_resources(lab) == []


@pytest.mark.parametrize(
    "release", [FORMAT_5, FORMAT_6, *map(exhaustive, (FORMAT_4, FORMAT_7, FORMAT_8, FORMAT_9, FORMAT_10, FORMAT_11))]
)
def test_health_checks_bmcs_and_a_raised_contract_preview_without_changes(release, open_stack):
    lab, _ = open_stack(release, "racks")
    assert preview(lab) == []
