"""No change of the stack file erases a VM or a volume of a running cluster, unless the user names it."""

import contextlib
import errno
import re
from unittest.mock import AsyncMock

import pulumi
import pytest
from grpclib.client import Channel
from talos_stacks.components.nodes.guarded_data import GuardedData

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CHECK_DELETION
from tests.advice.reading import replaced_urns
from tests.components import every_key
from tests.components.every_key import edited, locations, section
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.plugin import StepError
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

WORKER, DATA = "small-worker", "small-worker-data"
SECRETS = {"gitopsKey": "key", "diskPassphrase": "key"}
WITH_DATA = {
    "openstack": {"availabilityZone": "az1", "bootVolume": {"size": 40}, "volumes": {"data": {"size": 100}}},
    "proxmox": {"volumes": {"data": {"slot": 1, "size": 100}}},
    "scaleway": {"ephemeral": {"size": 50}, "volumes": {"data": {"size": 100}}},
}


def cluster(kind, **worker):
    """Return the small cluster with a data volume on its worker. None removes a key."""
    result = small_cluster(kind) | {"allowSchedulingOnControlPlanes": False}
    keys = result["nodes"][1] | WITH_DATA[kind] | worker
    result["nodes"][1] = {key: value for key, value in keys.items() if value is not None}
    return result


@pytest.fixture(autouse=True)
def without_nodes(monkeypatch):
    monkeypatch.setattr(Channel, "_create_connection", AsyncMock(side_effect=OSError(errno.ENETUNREACH, "no route")))


@pytest.fixture(scope="module")
def first_updates(tmp_path_factory):
    deployments = {}

    def deployed(kind, topology):
        key = str(topology)
        if key not in deployments:
            deployments[key] = Deployment(Site(kind, tmp_path_factory.mktemp(kind), topology))
            deployments[key].secrets |= SECRETS
            deployments[key].up(topology)
        return deployments[key]

    return deployed


@pytest.fixture
def running(first_updates, tmp_path):
    """Return a function that returns a stack whose nodes are configured."""

    def stack(kind, topology=None):
        topology = topology or cluster(kind)
        result = first_updates(kind, topology).copy(tmp_path)
        result.secrets |= SECRETS
        result.applied = [entry for entry in result.state.values() if tokens.BRING_UP in entry["urn"]]
        return result

    return stack


def erased(steps):
    kinds = ("Instance", "Server", "VmLegacy", "Volume")
    return {step for step in steps if step.kind in kinds and step.operation in ("delete", "replace")}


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


def test_key_in_its_own_entry_names_a_vm_without_volumes_but_a_default_does_not(running):
    bare = cluster("openstack", volumes=None, bootVolume=None)
    stack = running("openstack", bare)
    assert erased(stack.preview(cluster("openstack", volumes=None))) == {Step("replace", "Instance", WORKER)}
    bare = cluster("openstack", volumes=None, bootVolume=None)
    bare["platform"] |= {"bootVolume": {"size": 40}}
    assert f"would replace the VM of {WORKER}" in error_of(stack.preview, bare)


@pytest.mark.parametrize("is_detached", [False, True])
def test_proxmox_vm_stays_guarded_if_its_volume_has_left_the_stack_file(running, is_detached):
    stack = running("proxmox")
    if is_detached:
        applied, stack.applied = stack.applied, []
        stack.up(cluster("proxmox", volumes=None))
        stack.applied = applied
    assert "erase all its disks" in error_of(stack.preview, cluster("proxmox", volumes=None, bios="seabios"))


def test_naming_one_node_does_not_cover_another(running):
    deployed, topology = cluster("proxmox"), cluster("proxmox", bios="seabios")
    deployed["nodes"][0] |= WITH_DATA["proxmox"]
    topology["nodes"][0] |= WITH_DATA["proxmox"] | {"bios": "seabios"}
    stack = running("proxmox", deployed)
    urns = re.findall(r"`--replace '(\S+)'`", error_of(stack.preview, topology))
    assert len(urns) == 2 and "VM of small-worker" not in error_of(stack.preview, topology, urns[1:])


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


NEEDS_NO_PLATFORM = ("backup", "bootstrap", "imported", "remoteAccess", "secrets")
"""The sections that read files or connect to other hosts, and that no resource of a platform depends on."""
ONLY_IN_CONFIG = re.compile(r"\b(data|kubelet|manifests|oidc|otherLinks|proxy|registryMirrors|rollout)\.")
"""The sections whose single keys reach only the nodes. Each is still removed as a whole."""


def deployable(topology):
    kept = {key: value for key, value in topology.items() if key not in NEEDS_NO_PLATFORM}
    return kept | {"secrets": {"generate": True}}


def without(kind, location):
    topology = container = every_key.stack(kind)
    for step in location[:-1]:
        container = container[step]
    del container[location[-1]]
    return topology


def edits_of(kind):
    """Yield the stack with each key changed, and without each key, section and list item."""
    found = locations(kind)
    for key in sorted(found.keys() | section(kind, "instead").keys()):
        yield f"change {key}", edited(kind, key)
    prefixes = {location[:length]: None for location in found.values() for length in range(1, len(location) + 1)}
    for location in prefixes:
        yield f"remove {'.'.join(map(str, location))}", without(kind, location)


def distinct_edits():
    for kind in KINDS:
        seen = [deployable(every_key.stack(kind))]
        for name, topology in edits_of(kind):
            if not ONLY_IN_CONFIG.search(name) and deployable(topology) not in seen:
                seen.append(deployable(topology))
                yield pytest.param(kind, seen[-1], id=f"{kind}: {name}")


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", KINDS)
def test_stack_with_every_key_is_accepted(running, kind):
    topology = deployable(every_key.stack(kind))
    assert running(kind, topology).preview(topology) == []


@pytest.mark.exhaustive
@pytest.mark.parametrize(("kind", "topology"), list(distinct_edits()))
def test_no_key_erases_anything_unless_it_is_retire(running, kind, topology):
    stack, steps = running(kind, deployable(every_key.stack(kind))), []
    with contextlib.suppress(pulumi.RunError, StepError):
        steps = stack.preview(topology)
    assert bool(erased(steps)) is ("'retire': True" in str(topology))
