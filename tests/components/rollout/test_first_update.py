"""A first update that has failed is continued with the corrected files, and starts etcd only once."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.update import observe

from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core import tokens
from talos_stacks.lifecycle.health.installation import failed_installer_pull
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.machineconfig.config_images import kubernetes_images
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.advice.reading import replaced_urns
from tests.components.rollout.memory_stack import NEEDS_REBOOT
from tests.components.rollout.memory_updates import Commit, Stack
from tests.e2e.support.small import small_cluster
from tests.lifecycle.node.outages import TARGET
from tests.memory_cluster.machine import VERSION
from tests.state.entries import resource

pytestmark = pytest.mark.slow

BOOTSTRAP = resource(tokens.BOOTSTRAP, "bootstrap")


def lose_etcd(memory):
    memory.etcd.members.clear()
    for machine in memory.machines.values():
        machine.member = None


def before_bootstrap(stack, control_planes=1, workers=1):
    """Leave nodes that have their configs, and no etcd."""
    memory = stack.deploy(control_planes, workers)
    lose_etcd(memory)
    stack.state = replace(stack.state, is_bootstrapped=False)
    return memory


async def run_gate(hooks):
    (hook,) = hooks.before_create
    await hook(SimpleNamespace(name="gate"))


@pytest.mark.parametrize("service", ["kubelet", "etcd"])
async def test_bootstrap_waits_until_its_node_has_the_images_of_its_services(stack, service):
    memory = before_bootstrap(stack)
    memory["cp1"].lacks_images = (service,)
    memory["cp1"].services[service] = ("Preparing", None, "Running pre state")
    stack.start_update()
    with pytest.raises(NotReady, match=service):
        await run_gate(stack.rollout.bootstrap_gate())
    memory["cp1"].lacks_images = ()
    await run_gate(stack.rollout.bootstrap_gate())


async def test_bootstrap_waits_until_its_node_is_installed(stack):
    before_bootstrap(stack)["cp1"].stage = Stage.INSTALLING
    stack.start_update()
    with pytest.raises(NotReady, match="installing"):
        await run_gate(stack.rollout.bootstrap_gate())


async def test_bootstrap_that_only_has_to_be_recorded_does_not_wait_for_its_node(stack):
    memory = stack.deploy(3)
    memory["cp1"].power_off()
    stack.start_update()
    await run_gate(stack.rollout.bootstrap_gate())
    assert memory.requests("ImageList") == []


async def test_kubeconfig_waits_for_every_node_before_the_cluster_is_used(stack):
    memory, then = stack.deploy(), AsyncMock()
    memory["w1"].services["kubelet"] = ("Failed", False, "the service has stopped")
    stack.start_update()
    with pytest.raises(NotReady, match="w1"):
        await run_gate(stack.rollout.cluster_gate(then))
    then.assert_not_awaited()


@pytest.mark.parametrize("has_silent_peer", [False, True])
async def test_correction_before_the_bootstrap_reboots_each_node_once_without_a_drain(stack, has_silent_peer):
    memory = before_bootstrap(stack, 3)
    memory["cp3"].is_on = not has_silent_peer
    stack.start_update(NEEDS_REBOOT)
    for name in ("cp1", "w1"):
        await stack.apply_config(name)
        assert "SITE" in memory[name].config and memory[name].boots == 2
    assert not [change for change in memory.changes if change.startswith(("cordon", "evict"))]


async def test_upgrade_gates_let_a_node_pass_before_the_bootstrap(stack):
    memory = before_bootstrap(stack)
    stack.start_update(version="v1.13.9")
    await stack.pass_upgrade_gates("cp1")
    assert memory.changes == []


@pytest.mark.parametrize("is_configured", [True, False])
async def test_node_keeps_the_talos_version_on_its_disk_until_the_cluster_runs(memory, is_configured):
    if not is_configured:
        memory["w1"].enter_maintenance()
    task = memory.task(TalosInstallation, "w1", **TARGET, is_before_bootstrap=True)
    installed = await upgrade_node(task, memory.credentials, memory.report, adopt=False)
    assert (installed["version"], memory.changes) == (VERSION, [])
    assert any("the next `up` upgrades it" in line for line in memory.lines)


async def test_every_control_plane_gets_its_corrected_image_before_the_preflight(stack, probe, tmp_path_factory):
    start = Commit(nodes=("cp1", "cp2", "cp3"), timeout=30)
    cluster = Stack(stack.memory, start.plan(tmp_path_factory.mktemp("patches")))
    cluster.state = replace(cluster.state, kubeconfig=None)
    stack.memory.max_calls = 20_000
    stack.memory.defects.api_server.add(f"kube-apiserver:{start.kubernetes}")
    outcome = await cluster.up(replace(start, kubernetes="v1.36.3").plan(tmp_path_factory.mktemp("patches")))
    assert outcome.is_success, outcome.summary
    for machine in stack.memory.machines.values():
        assert kubernetes_images(machine.config)["kube-apiserver"].endswith(":v1.36.3")


@pytest.mark.parametrize("is_corrected", [False, True])
async def test_failed_pull_of_the_installer_is_named_while_the_config_has_that_image(is_corrected):
    image = "factory.example.net/metal-installer/abc:v1.15.95"
    error = f'failed to pull image "{image}": failed to resolve reference "{image}": {image}: not found'
    client = Mock(address="192.0.2.1", dmesg=AsyncMock(return_value=f'pulling "{image}"\nretrying error: {error}\n'))
    client.machine_configuration = AsyncMock(return_value=image.replace(".95", ".0") if is_corrected else image)
    failure = await failed_installer_pull(client)
    assert failure is None if is_corrected else "correct versions.talos" in failure.hint


@pytest.fixture
def resume(stack, monkeypatch):
    memory = stack.deploy()
    monkeypatch.setattr(observe, "admin_candidates", lambda _: [memory.credentials])
    nodes = [
        {"name": name, "role": machine.role, "address": machine.address, "installDisk": {"serial": "SYSTEM"}}
        for name, machine in memory.machines.items()
    ]
    bare_metal = small_cluster("bare-metal") | {"network": {"nodes": "192.0.2.0/24"}, "nodes": nodes}

    async def resume(*resources, topology=None, **settings):
        topology = topology or load(bare_metal | settings)
        return await observe.resume_first_update(stack.state, StateIndex(resources), topology)

    return resume


async def test_lost_etcd_is_bootstrapped_again_only_on_request(stack, resume, monkeypatch):
    lose_etcd(stack.memory)
    with pytest.raises(pulumi.RunError, match="never bootstrapped twice") as error:
        await resume(BOOTSTRAP)
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", ",".join(replaced_urns(str(error.value), [])))
    assert not (await resume(BOOTSTRAP)).is_bootstrapped


@pytest.mark.parametrize("responds", [True, False])
async def test_etcd_that_may_have_data_keeps_its_bootstrap_even_on_request(stack, resume, responds, monkeypatch):
    stack.memory["cp1"].is_on = responds
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", BOOTSTRAP["urn"])
    assert (await resume(BOOTSTRAP)).is_bootstrapped


async def test_only_a_server_in_maintenance_mode_has_lost_its_config(stack, resume):
    stack.memory["w1"].enter_maintenance()
    assert (await resume()).uninstalled == {"w1"}
    stack.start_update()
    assert not (await resume(topology=stack.topology)).uninstalled, "a VM is installed from the start"


@pytest.mark.parametrize("is_imported", [False, True])
async def test_cluster_that_has_run_never_counts_as_uninstalled(stack, resume, is_imported):
    stack.memory["w1"].enter_maintenance()
    if is_imported:
        stack.state = replace(stack.state, import_from="machineSecrets")
    else:
        stack.state = replace(stack.state, kubeconfig=("urn", "server"))
    settings = {"secrets": {"importFrom": "machineSecrets"}} if is_imported else {}
    assert await resume(BOOTSTRAP, **settings) is stack.state and stack.memory.calls == []
