"""`pipelines/run plan` and `apply`, and `replace`, on a stack with imported secrets and expired client certificates.

The last tests show which machines in maintenance mode get a config, and what a plan may erase.
The program runs in an environment that has its dependencies but not the checkout, as `pulumi install` creates it.
"""

import json
import shutil
import sys
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.pki import client_certificate
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.e2e.support.certificates import export_state, replace_client_certificates, talos_client_pair
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal
from tests.e2e.support.talosctl import reset
from tests.engine.environments import without_the_checkout
from tests.impostor import pose_as_node
from tests.versions import CONTRACT, NEXT_KUBERNETES_PATCH
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.usefixtures("lab_imports")]

WORKER = "lab-worker-01"
BUNDLE = generate_secrets(CONTRACT)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """A cluster of two nodes, created by plan and apply."""
    folder = tmp_path_factory.mktemp("plans")
    rehearsal = Rehearsal(folder)
    shutil.copytree(CHECKOUT / "pipelines", rehearsal.project / "pipelines")
    (rehearsal.project / "talos_stacks").symlink_to(CHECKOUT / "talos_stacks")
    (rehearsal.project / ".venv").symlink_to(sys.prefix)
    project = yaml.safe_load((rehearsal.project / "Pulumi.yaml").read_text())
    project["runtime"]["options"]["virtualenv"] = str(without_the_checkout(folder / "venv"))
    (rehearsal.project / "Pulumi.yaml").write_text(yaml.safe_dump(project))
    rehearsal.topology["nodes"] = [rehearsal.node("lab-controlplane-01"), rehearsal.node(WORKER)]
    rehearsal.topology["allowSchedulingOnControlPlanes"] = True
    rehearsal.topology["secrets"] = {"importFrom": "machineSecrets"}
    rehearsal.save()
    rehearsal.start()
    try:
        (folder / "secrets.yaml").write_text(write_secrets_yaml(BUNDLE))
        rehearsal.command("sh", "-c", f"pulumi config set --secret machineSecrets < {folder}/secrets.yaml")
        assert "imports the machine secrets" in pipeline(rehearsal, "plan")
        with rehearsal.confirming():
            pipeline(rehearsal, "apply")
        yield rehearsal
    finally:
        rehearsal.down()


def pipeline(lab, command):
    result = lab.execute(str(lab.project / "pipelines/run"), command, "lab")
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout + result.stderr


def label_worker(lab, value):
    lab.patch("worker/90-label.yaml", node_label("example.net/planned", value))


def expire_certificates(lab):
    issued = datetime.now(UTC) - timedelta(days=366)
    administrator = client_certificate(BUNDLE.k8s, "system:masters", "admin", now=issued)
    replace_client_certificates(lab, client_certificate(BUNDLE.os, now=issued), administrator)


def is_renewed(lab):
    return certificate_expiry(talos_client_pair(export_state(lab)).crt) > datetime.now(UTC) + timedelta(days=364)


def test_imported_stack_gets_an_update_plan_that_leaves_the_secrets_alone(lab):
    label_worker(lab, "first")
    # An upgrade adds dependencies, which the plan must have too.
    lab.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
    lab.write()
    pipeline(lab, "plan")
    plans = json.loads((lab.project / "plan-lab.json").read_text())["resourcePlans"]
    assert [plan["steps"] for urn, plan in plans.items() if urn.endswith(":Secrets::machine-secrets")] == [["same"]]
    pipeline(lab, "apply")
    configuration = lab.configurations()[WORKER]
    assert "example.net/planned: first" in configuration and BUNDLE.trustd_token in configuration
    assert f"kubelet:{NEXT_KUBERNETES_PATCH}" in configuration


def test_apply_renews_expired_certificates_and_changes_only_the_planned_node(lab):
    expire_certificates(lab)
    label_worker(lab, "second")
    state, configured = export_state(lab), len(lab.journal("configuration"))
    assert "renews a client certificate" in pipeline(lab, "plan")
    assert export_state(lab) == state
    pipeline(lab, "apply")
    assert [entry["machine"] for entry in lab.journal("configuration")[configured:]] == [WORKER]
    assert is_renewed(lab)


def test_replace_renews_expired_certificates_first(lab):
    expire_certificates(lab)
    configured = len(lab.journal("configuration"))
    lab.command(sys.executable, "-m", "talos_stacks.cli", "replace", WORKER, "--yes", "--project", str(lab.project))
    assert [entry["machine"] for entry in lab.journal("configuration")[configured:]] == [WORKER]
    assert is_renewed(lab) and lab.steps() == {}


def test_impostor_gets_no_config_and_evicts_no_node(lab):
    label_worker(lab, "third")
    lab.power(WORKER, "off")
    with lab.monitor(pose_as_node, lab.node(WORKER)["address"]) as impostor:
        assert "hardware" in lab.cli_result("doctor").stdout
        output = lab.up("--refresh", fails=True)
    since = len(lab.journal())
    lab.power(WORKER, "on")
    assert impostor["calls"] and impostor["config_bytes"] == 0
    assert "so it is left alone" in output and "so it got no config" in output
    assert lab.steps() == {f"ConfigurationApply {WORKER}": "update"}
    eventually(lambda: WORKER in lab.machines_with("running", since), what="the return of the node")
    lab.up("--target", f"**:ConfigurationApply::{WORKER}")
    assert lab.machines_with("configuration", since) == [WORKER]


def test_manual_reset_needs_a_confirmation_and_the_reset_command_does_not(lab):
    reset(lab, WORKER)
    since = len(lab.journal())
    eventually(lambda: lab.machines()[WORKER]["stage"] == "maintenance", what="maintenance mode")
    drift = lab.cli_result("preview", "--refresh")
    assert drift.returncode == 2 and f"TALOS_STACKS_RECONFIGURE={WORKER} " in drift.stdout
    with lab.confirming(WORKER):
        lab.up("--refresh")
    lab.cli("reset", WORKER, "--yes")
    lab.pulumi("refresh", "--yes", "--skip-preview", "--non-interactive")
    pipeline(lab, "plan")
    pipeline(lab, "apply")
    assert lab.machines_with("configuration", since) == [WORKER, WORKER]


def test_saved_plan_erases_a_node_only_if_it_lists_that(lab):
    lab.node(WORKER)["retire"] = True
    lab.write()
    assert f"This update erases:\n   {WORKER} (" in pipeline(lab, "plan")
    file = lab.project / "plan-lab.json"
    saved, since = file.read_text(), len(lab.journal())
    assert "resourcePlans" in json.loads(saved)
    file.write_text(json.dumps(json.loads(saved) | {"talosStacksErasures": []}))
    result = lab.execute(str(lab.project / "pipelines/run"), "apply", "lab")
    assert result.returncode == 1 and "does not list these erasures" in result.stderr
    assert lab.machines_with("erased", since) == []
    file.write_text(saved)
    pipeline(lab, "apply")
    eventually(lambda: lab.machines_with("erased", since) == [WORKER], what="the reset of the node")
