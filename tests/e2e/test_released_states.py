"""The program takes over the stacks of every release, and replaces, deletes and reboots nothing."""

import json
import shutil
import sys

import pytest
import yaml

from tests.compatibility.releases import FORMAT_1, FORMAT_2, RELEASES, unpack
from tests.e2e.support.rehearsal import Rehearsal, first_json, kind_and_name
from tests.waiting import eventually

pytestmark = pytest.mark.stack

DISRUPTIONS = {"boot", "etcd-bootstrap", "etcd-down", "etcd-left", "installed", "reboot", "reset", "wiped"}


@pytest.fixture
def open_stack(tmp_path):
    """Start a lab with the stack file, the patches and the state of a release. Its machines are not configured."""
    labs = []

    def start(release, stack):
        stored = unpack(release, tmp_path / "stored")
        lab = Rehearsal(tmp_path, stack)
        labs.append(lab)
        shutil.rmtree(lab.project / "patches", ignore_errors=True)
        shutil.copytree(stored / "project/patches", lab.project / "patches")
        lab.config = yaml.safe_load((stored / f"project/Pulumi.{stack}.yaml").read_text())["config"]
        lab.topology = lab.config.pop("talos-stacks:cluster")
        lab.save()
        lab.start()
        file = stored / f"states/{stack}.json"
        state = json.loads(file.read_text())
        salt = yaml.safe_load((lab.run.project / f"Pulumi.{stack}.yaml").read_text())["encryptionsalt"]
        state["deployment"]["secrets_providers"]["state"]["salt"] = salt
        file.write_text(json.dumps(state))
        lab.pulumi("stack", "import", "--file", str(file))
        return lab, file

    yield start
    for lab in labs:
        lab.down()


def preview(lab):
    """Return the resources that would change, after checking that none would be replaced or deleted."""
    steps = first_json(lab.pulumi("preview", "--json", "--non-interactive"))["steps"]
    assert steps
    assert [(step["op"], step["urn"]) for step in steps if "replace" in step["op"] or "delete" in step["op"]] == []
    return [kind_and_name(step["urn"]) for step in steps if step["op"] != "same"]


@pytest.mark.parametrize("release", RELEASES)
def test_up_on_a_running_cluster_disrupts_no_node(release, open_stack):
    lab, state = open_stack(release, "lab")
    lab.command(sys.executable, "-m", "tests.e2e.support.restore_machines", str(state))
    eventually(lambda: len(lab.journal("kubelet-joined")) >= 5, within=120, what="a Node for each machine")
    preview(lab)
    before = len(lab.journal())
    lab.up()
    assert [entry for entry in lab.journal()[before:] if entry["event"] in DISRUPTIONS] == []
    assert lab.journal("violation") == []
    assert preview(lab) == []


@pytest.mark.parametrize(("release", "stack"), [(FORMAT_1, "homelab"), (FORMAT_2, "homelab"), (FORMAT_2, "openstack")])
def test_preview_changes_no_vm(release, stack, open_stack):
    lab, _ = open_stack(release, stack)
    assert [name for name in preview(lab) if name.startswith(("VmLegacy ", "Instance "))] == []
