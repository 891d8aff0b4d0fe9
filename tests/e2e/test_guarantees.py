"""The guarantees that only real Pulumi can show, on one small cluster, so that every CI run can afford them."""

import json
import shutil
import sys

import pytest
import yaml

from talos_stacks.core import tokens
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.rehearsal.replay import History
from talos_stacks.state.update_records import TARGETS
from tests.docs.outputs import assert_documented
from tests.e2e.support.killing import kill_and_recover, kill_when, recover
from tests.e2e.support.leaks import ProcessWatcher, leftover_files, secrets_of
from tests.e2e.support.lost_state import DISRUPTIVE_EVENTS, LostState
from tests.e2e.support.rehearsal import Rehearsal, first_json, next_patch
from tests.e2e.support.small import small_cluster
from tests.leak_search import leaks

pytestmark = [pytest.mark.stack, pytest.mark.smoke]

CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"
REGISTRY_PASSWORD = """\
apiVersion: v1alpha1
kind: RegistryAuthConfig
name: registry.example
username: lab
password: {{ secret("registryPassword") | tojson }}
"""
SYSCTL = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {vm.swappiness: '17'}\n"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Two VMs on Proxmox VE. Their first update was killed right after the bootstrap, and then repeated."""
    folder = tmp_path_factory.mktemp("guarantees")
    (folder / "site.yaml").write_text(yaml.safe_dump({"hosts": ["pve", "pve2"]}))
    rehearsal = Rehearsal(folder)
    rehearsal.topology = small_cluster("proxmox") | {"allowSchedulingOnControlPlanes": True}
    rehearsal.patch("worker/90-registry.yaml.j2", REGISTRY_PASSWORD)
    rehearsal.save()

    def is_bootstrapped(progress):
        return "etcd-bootstrap" in progress.events and f"VmLegacy {WORKER}" in progress.recorded

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_PROXMOX_SITE", str(folder / "site.yaml"))
        try:
            rehearsal.start()
            assert kill_when(rehearsal, is_bootstrapped), "the update finished before the kill"
            recover(rehearsal)
            rehearsal.up()
            yield rehearsal
        finally:
            rehearsal.down()


def assert_matches_files(cluster):
    status = json.loads(cluster.cli_result("status", "--output", "json").stdout)
    assert (status["todo"], status["findings"]) == ([], [])
    assert cluster.journal("violation") == []


def begun_targets(cluster, *options):
    resources = first_json(cluster.pulumi("stack", "export", *options))["deployment"]["resources"]
    return next(item["outputs"][TARGETS] for item in resources if item["type"] == tokens.MACHINE_SECRETS)


def disruptions(cluster, since):
    return [entry for entry in cluster.journal()[since:] if entry["event"] in DISRUPTIVE_EVENTS]


def test_first_update_that_was_killed_after_the_bootstrap_resumes_without_a_second_one(cluster):
    assert cluster.machines_with("etcd-bootstrap") == [CONTROL_PLANE]
    assert_matches_files(cluster)


def test_deleted_entry_of_a_node_is_rejected_and_erases_nothing(cluster):
    since, worker = len(cluster.journal()), cluster.topology["nodes"].pop()
    cluster.write()
    try:
        output = cluster.up(fails=True)
    finally:
        cluster.topology["nodes"].append(worker)
        cluster.write()
    assert f"{WORKER} ({worker['address']}) is missing" in output and "nothing was changed" in output
    assert disruptions(cluster, since) == []


def test_one_update_migrates_and_resizes_vms_and_upgrades_talos_and_kubernetes_with_one_drain_each(cluster):
    versions, since = cluster.topology["versions"], len(cluster.journal())
    versions |= {software: next_patch(versions[software]) for software in ("talos", "kubernetes")}
    cluster.node(CONTROL_PLANE)["host"] = "pve2"
    cluster.node(WORKER)["memory"] += 1024
    cluster.write()
    cluster.cli("up", "--yes")

    vms = Store(cluster.run.folder / "proxmox.json").read()["vms"].values()
    assert {vm["name"]: vm["node"] for vm in vms} == {CONTROL_PLANE: "pve2", WORKER: "pve"}
    assert cluster.machines_with("installed", since) == [CONTROL_PLANE, WORKER]
    assert cluster.machines_with("boot", since) == [CONTROL_PLANE, WORKER, WORKER], "only the resize adds a boot"
    history = History(cluster.journal(), since)
    assert history.drains == 2
    assert {machine.software.kubelet for machine in history.machines.values()} == {versions["kubernetes"]}
    assert_matches_files(cluster)


def test_reverted_files_undo_a_killed_update(cluster):
    versions, patch = cluster.topology["versions"], cluster.project / "patches/all/90-sysctl.yaml"
    talos = versions["talos"]
    versions["talos"] = next_patch(talos)
    cluster.write()
    patch.write_text(SYSCTL)
    try:
        kill_and_recover(cluster, "reboot")
    finally:
        versions["talos"] = talos
        cluster.write()
        patch.unlink()
    since = len(cluster.journal())
    assert "outside Pulumi" not in cluster.up()
    installed = [entry for entry in cluster.journal()[since:] if entry["event"] == "installed"]
    assert [(entry["machine"], entry["version"]) for entry in installed] == [(CONTROL_PLANE, talos)]
    assert_matches_files(cluster)


def test_state_logs_and_output_have_no_plaintext_secret(cluster):
    """The worker's config has a secret of the stack. One update rejects that config, and the next changes it."""
    patch = cluster.project / "patches/worker/90-registry.yaml.j2"
    verbose = ("--diff", "--logtostderr", "-v=9")
    patch.write_text(REGISTRY_PASSWORD.replace("password:", "unknownKey:"))
    try:
        failed = cluster.up(*verbose, fails=True)
    finally:
        patch.write_text(REGISTRY_PASSWORD.replace("username: lab", "username: other"))
    assert "unknownKey" in failed
    since = len(cluster.journal())
    with ProcessWatcher() as processes:
        succeeded = cluster.up(*verbose)
    assert cluster.machines_with("configuration", since) == [WORKER]

    secrets = secrets_of(cluster)
    assert "talos-stacks:registryPassword" in secrets.values()
    exposed = [("the output", (failed + succeeded).encode()), *leftover_files(cluster.run.folder, cluster.project)]
    arguments = [(location, text) for location, text in processes.exposed() if location.startswith("the arguments")]
    assert any(b"-v=9" in text for _, text in arguments)
    assert leaks(secrets, [*exposed, *arguments]) == []
    assert "ciphertext" in begun_targets(cluster)
    decrypted = begun_targets(cluster, "--show-secrets")["plaintext"]
    assert "talos-stacks:registryPassword in the targets" in leaks(secrets, [("the targets", decrypted.encode())])


def test_import_into_another_stack_changes_no_node(cluster, tmp_path):
    patches, talosconfig = cluster.project / "patches", tmp_path / "talosconfig"
    talosconfig.write_text(cluster.talosconfig())
    out = cluster.run.project  # Pulumi reads stack files from here in a lab, but patches from the project.
    command = (sys.executable, "-m", "talos_stacks.cli", "import", "cluster", cluster.node(CONTROL_PLANE)["address"])
    options = ("--talosconfig", str(talosconfig), "--name", "adopted", "--project", str(cluster.project))
    since = len(cluster.journal())
    shutil.copytree(patches, tmp_path / "patches")
    try:
        (patches / "worker/90-registry.yaml.j2").unlink()
        output = cluster.command(*command, *options, "--out", str(out))
        assert "the stack renders the machine configs that the nodes have" in output
        shutil.copytree(out / "patches", patches, dirs_exist_ok=True)
        cluster.up("--stack", "adopted")
    finally:
        shutil.rmtree(patches)
        shutil.copytree(tmp_path / "patches", patches)
    assert disruptions(cluster, since) == []
    assert_matches_files(cluster)


def test_lost_state_is_rebuilt_and_a_node_that_is_left_out_after_a_rejected_attempt_is_not_erased(cluster):
    """This test leaves the worker out of the stack, so it comes last."""
    lost, since = LostState(cluster), len(cluster.journal())
    assert_documented("status-lost-state", cluster.cli("status", fails=True))
    cluster.patch("worker/90-pending.yaml", SYSCTL)
    assert "has another config" in lost.recover(fails=True)
    cluster.topology["nodes"].remove(cluster.node(WORKER))
    cluster.write()
    output = lost.recover()
    assert "rebuilt the state" in output
    assert_documented("state-rebuilt", output)
    assert cluster.steps() == {}
    assert disruptions(cluster, since) == []
