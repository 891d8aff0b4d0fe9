"""No change of the stack file erases a VM or a volume of a running cluster, unless the user names it."""

import pulumi
import pytest
from talos_stacks.components.nodes.guarded_data import GuardedData

from talos_stacks.core.internal_variables import CHECK_DELETION
from tests.advice.reading import replaced_urns
from tests.components.platforms.engine import Step
from tests.components.platforms.running import DATA, WITH_DATA, WORKER, cluster, erased
from tests.components.platforms.running import first_updates as first_updates
from tests.components.platforms.running import running as running
from tests.components.platforms.running import without_nodes as without_nodes
from tests.components.platforms.sites import KINDS
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow


def error_of(run, *arguments):
    with pytest.raises(pulumi.RunError, match="nothing was changed") as caught:
        run(*arguments)
    return str(caught.value)


@pytest.mark.parametrize(
    ("kind", "worker", "error"),
    [
        ("proxmox", {"bios": "seabios"}, "bios: seabios would replace the VM of small-worker, and erase all its disks"),
        ("proxmox", {"vmId": 500}, "vmId: 500 would replace"),
        ("openstack", {"availabilityZone": "nova"}, "availabilityZone: nova would replace"),
        ("openstack", {"bootVolume": None}, "bootVolume: has changed, which would replace"),
    ],
    ids=["bios", "vmId", "zone", "boot volume"],
)
def test_stack_file_replaces_a_vm_only_with_the_advised_command(running, kind, worker, error):
    stack, topology = running(kind), cluster(kind, **worker)
    before = stack.site.path.read_text()
    message = error_of(stack.up, topology)
    assert f"nodes[1].{error}" in message and stack.site.path.read_text() == before
    (step,) = erased(stack.preview(topology, replaced_urns(message, stack.state.values())))
    assert (step.operation, step.name) == ("replace", WORKER)
    assert stack.preview(cluster(kind)) == []


@pytest.mark.parametrize(
    ("kind", "old", "new"),
    [
        ("proxmox", {"bios": "seabios", "ephemeral": {"size": 500}}, {"ephemeral": {"size": 500}}),
        ("openstack", {"bootVolume": {"size": 400}}, {"bootVolume": {"size": 40}}),
    ],
    ids=["lost line", "lost digit"],
)
def test_vm_without_volumes_is_guarded_too(running, kind, old, new):
    stack = running(kind, cluster(kind, volumes=None, **old))
    before = stack.site.path.read_text()
    assert f"would replace the VM of {WORKER}" in error_of(stack.up, cluster(kind, volumes=None, **new))
    assert stack.site.path.read_text() == before


def test_advised_command_names_every_node_that_the_change_replaces(running):
    stack, topology = running("proxmox"), cluster("proxmox", bios="seabios")
    topology["nodes"][0]["bios"] = "seabios"
    urns = replaced_urns(error_of(stack.preview, topology), stack.state.values())
    message = error_of(stack.preview, topology, urns[1:])
    assert "VM of small-controlplane" in message and f"VM of {WORKER}" not in message
    assert replaced_urns(message, stack.state.values()) == urns
    assert {step.name for step in erased(stack.preview(topology, urns))} == {"small-controlplane", WORKER}


@pytest.mark.parametrize("filesystem", ["xfs", "none"])
def test_proxmox_volume_is_detached_only_with_retire(running, filesystem):
    volume = WITH_DATA["proxmox"]["volumes"]["data"] | {"filesystem": filesystem}
    stack = running("proxmox", cluster("proxmox", volumes={"data": volume}))
    without, retired = (cluster("proxmox", volumes=volumes) for volumes in (None, {"data": volume | {"retire": True}}))
    assert "nodes[1]: has no entry for the volume data of small-worker" in error_of(stack.up, without)
    assert stack.preview(retired) == [Step("update", "VmLegacy", WORKER)]
    applied, stack.applied = stack.applied, []
    stack.up(retired)
    stack.applied = applied
    assert stack.preview(retired) == stack.preview(without) == []


def test_proxmox_volume_does_not_lose_its_mount_with_its_filesystem(running):
    volume = WITH_DATA["proxmox"]["volumes"]["data"] | {"filesystem": "none"}
    message = error_of(running("proxmox").up, cluster("proxmox", volumes={"data": volume}))
    assert "nodes[1].volumes.data: would be unmounted" in message


@pytest.mark.parametrize("kind", ["openstack", "scaleway"])
@pytest.mark.parametrize("volumes", [None, {"renamed": {"size": 100}}], ids=["missing", "renamed"])
def test_volume_outlives_its_entry_even_if_the_vm_is_named(running, kind, volumes):
    stack = running(kind)
    vm = stack.resource("Instance" if kind == "openstack" else "Server", WORKER)["urn"]
    message = error_of(stack.up, cluster(kind, volumes=volumes), [vm])
    assert "nodes[1]: has no entry for the volume data of small-worker" in message
    assert ("retire the node" in message) is (kind == "scaleway")


def test_retired_volume_is_deleted_and_its_entry_can_go(running):
    stack, retired = running("openstack"), cluster("openstack", volumes={"data": {"size": 100, "retire": True}})
    assert erased(stack.preview(retired)) == {Step("delete", "Volume", DATA)}
    applied, stack.applied = stack.applied, []
    stack.up(retired)
    stack.applied = applied
    assert stack.preview(retired) == stack.preview(cluster("openstack", volumes=None)) == []


@pytest.mark.parametrize("is_in_config", [True, False])
def test_detached_volume_is_guarded_unless_talos_never_had_it(running, is_in_config):
    without = cluster("openstack", volumes=None)
    earlier_configs = running("openstack", without).applied
    stack = running("openstack")
    del stack.state[stack.resource("VolumeAttach", DATA)["urn"]]
    if is_in_config:
        assert "volume data" in error_of(stack.preview, without)
    else:
        stack.applied = earlier_configs
        assert erased(stack.preview(without)) == {Step("delete", "Volume", DATA)}


@pytest.mark.parametrize("kind", KINDS)
def test_retiring_node_takes_its_volumes(running, kind):
    assert WORKER in {step.name for step in erased(running(kind).preview(cluster(kind, retire=True)))}


def test_new_instance_gets_another_volume_for_var(running):
    stack = running("scaleway")
    steps = stack.preview(cluster("scaleway"), [stack.resource("Server", WORKER)["urn"]])
    assert erased(steps) == {Step("replace", "Server", WORKER), Step("delete", "Volume", f"{WORKER}-ephemeral")}


def test_failed_first_update_can_be_corrected(running):
    stack = running("openstack")
    stack.applied = []
    steps = stack.preview(cluster("openstack", volumes=None, bootVolume=None))
    assert erased(steps) == {Step("replace", "Instance", WORKER), Step("delete", "Volume", DATA)}


def test_pending_change_does_not_block_the_check_of_destroy(running, monkeypatch):
    monkeypatch.setenv(CHECK_DELETION, "1")
    with pytest.raises(pulumi.RunError, match="stopped after the deletion check"):
        running("openstack").preview(cluster("openstack", volumes=None))


def test_another_platform_is_rejected(running):
    message = error_of(running("scaleway").up, small_cluster("bare-metal"))
    assert "platform.kind: bare-metal would delete the VMs of small-controlplane and small-worker" in message


def test_deletion_that_no_rule_has_predicted_fails_the_program(running, monkeypatch):
    monkeypatch.setattr(GuardedData, "check_stack_file", lambda _: ())
    with pytest.raises(pulumi.RunError, match=f"its volume {DATA} .* was not deleted, because it may hold data"):
        running("openstack").preview(cluster("openstack", volumes=None))


def test_provider_cannot_replace_a_volume_along_with_its_server(running, monkeypatch):
    stack = running("openstack")
    volume, server = stack.resource("Volume", DATA), stack.resource("Instance", WORKER)
    monkeypatch.setattr(stack.plugin.provider.resources[volume["type"]], "replacements", lambda *_: ["name"])
    volume["outputs"]["name"] = "drifted"
    with pytest.raises(pulumi.RunError, match=f"its Volume {DATA} differs in name"):
        stack.preview(cluster("openstack", bootVolume=None), [server["urn"]])
