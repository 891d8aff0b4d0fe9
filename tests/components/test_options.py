"""The resource options that the program registers for each example stack."""

from collections.abc import Iterable, Mapping
from functools import cache

import pytest
from google.protobuf.json_format import MessageToDict
from talos_stacks.components.nodes.openstack.deployed import CREATE_ONLY_INPUTS

from talos_stacks.topology import Topology, load
from talos_stacks.topology.platforms.scaleway import PLATFORM as SCALEWAY
from tests.components.mocked import Request, requests
from tests.components.options import cluster

STACKS = ("lab", "homelab", "openstack", "prod", "staging")
SECRETS = {
    "homelab": {"proxmoxApiToken": "root@pam!talos=none"},
    "openstack": {"openstackSecret": "none"},
    "staging": dict.fromkeys((*SCALEWAY.secrets, *SCALEWAY.cluster_secrets), "none"),
}
MACHINES = {
    "proxmox": "proxmoxve:index/vmLegacy:VmLegacy",
    "openstack": "openstack:compute/instance:Instance",
    "scaleway": "scaleway:instance/server:Server",
}
"""The type token of a machine on each platform that creates machines."""
ATTACHED = {
    "VolumeAttach": "openstack:compute/volumeAttach:VolumeAttach",
    "PrivateNic": "scaleway:instance/privateNic:PrivateNic",
}
Requests = Mapping[tuple[str, str], Request]


@cache
def assembled(stack: str) -> Requests:
    return requests(cluster(stack), secrets=SECRETS.get(stack))


@pytest.fixture(params=STACKS)
def stack(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def resources(stack: str) -> Requests:
    return assembled(stack)


@pytest.fixture
def topology(stack: str) -> Topology:
    return load(cluster(stack))


def of_kind(resources: Requests, kind: str) -> dict[str, Request]:
    return {name: request for (resource_kind, name), request in resources.items() if resource_kind == kind}


def machine_of(resources: Requests, topology: Topology, name: str) -> set[str]:
    """Return the URN suffixes of a machine's resources. Bare metal has none."""
    if topology.platform.kind not in MACHINES:
        return set()
    attached = {
        f"{ATTACHED[kind]}::{resource}"
        for kind in ATTACHED
        for resource in of_kind(resources, kind)
        if resource.startswith(name)
    }
    return {f"{MACHINES[topology.platform.kind]}::{name}", *attached}


def machines(resources: Requests) -> dict[str, Request]:
    return of_kind(resources, "VmLegacy") | of_kind(resources, "Instance") | of_kind(resources, "Server")


def parent_of(request: Request) -> str:
    """Return the parent as ``Kind name``."""
    kind, name = request.parent.split("::")[2:]
    return f"{kind.rpartition(':')[2]} {name}"


def urns(resources: Requests, kind: str) -> set[str]:
    """Return the URN suffixes of all resources of a kind."""
    return {f"{request.type}::{name}" for name, request in of_kind(resources, kind).items()}


def urn_suffixes(dependencies: Iterable[str]) -> set[str]:
    return {urn.split("::", 2)[-1].rpartition("$")[2] for urn in dependencies}


@pytest.mark.parametrize(
    ("kind", "parent"),
    [
        ("BringUp", "Cluster {cluster}"),
        ("MachineSecrets", "Cluster {cluster}"),
        ("BootImages", "Cluster {cluster}"),
        ("Platform", "Cluster {cluster}"),
        ("Secrets", "MachineSecrets machine-secrets"),
        ("Schematic", "BootImages boot-images"),
        ("Node", "Platform {platform}"),
        ("ConfigurationApply", "BringUp bring-up"),
        ("Bootstrap", "BringUp bring-up"),
        ("Kubeconfig", "BringUp bring-up"),
        ("File", "Platform proxmox"),
        ("PoolLegacy", "Platform proxmox"),
        ("VmLegacy", "Node {name}"),
        ("Image", "Platform {platform}"),
        ("Server", "Node {name}"),
        ("PrivateNic", "Node {name}"),
        ("Instance", "Node {name}"),
    ],
)
def test_resource_has_expected_parent(kind: str, parent: str, resources: Requests, topology: Topology) -> None:
    for name, request in of_kind(resources, kind).items():
        assert parent_of(request) == parent.format(cluster=topology.name, platform=topology.platform.kind, name=name)


def test_every_resource_has_an_explicit_provider(resources: Requests) -> None:
    custom = [
        request
        for (kind, _), request in resources.items()
        if request.custom and kind not in ("talos", "openstack", "proxmoxve", "scaleway", "talos-lifecycle")
    ]
    assert custom
    for request in custom:
        package = request.type.partition(":")[0]
        assert f"pulumi:providers:{package}::" in request.provider, request.name


def test_resources_exist_once_per_node_or_cluster(resources: Requests, topology: Topology) -> None:
    names = {node.name for node in topology.nodes}
    assert set(of_kind(resources, "Node")) == (names if topology.platform.kind in MACHINES else set())
    assert set(of_kind(resources, "MachineConfig")) == set()
    assert set(of_kind(resources, "ConfigurationApply")) == names
    assert set(of_kind(resources, "Release")) == names
    assert (
        len(of_kind(resources, "Bootstrap"))
        == len(of_kind(resources, "Kubeconfig"))
        == len(of_kind(resources, "Secrets"))
        == 1
    )


def test_only_secrets_and_kubeconfig_of_new_cluster_are_protected(resources: Requests) -> None:
    protected = {key for key, request in resources.items() if request.protect}
    assert protected == {("Secrets", "machine-secrets"), ("Kubeconfig", "kubeconfig")}


def test_no_resource_has_a_name_alias(resources: Requests) -> None:
    # The provider SDKs add aliases for their own former type names.
    aliased = [
        key for key, request in resources.items() if any(alias.urn or alias.spec.name for alias in request.aliases)
    ]
    assert not aliased


def test_only_firmware_change_forces_replacement(resources: Requests) -> None:
    replacing = {(key[0], name) for key, request in resources.items() for name in request.replaceOnChanges}
    assert replacing <= {("VmLegacy", "bios")}


@pytest.mark.parametrize(
    ("kind", "ignored"),
    [
        ("Secrets", ["talosVersion"]),
        ("Bootstrap", ["node", "endpoint", "clientConfiguration", "timeouts"]),
        ("Kubeconfig", ["timeouts"]),
        ("Instance", ["userData", *CREATE_ONLY_INPUTS, "keyPair", "metadata", "tags"]),
        ("images/image:Image", ["imageCachePath", "properties"]),
        (
            "Server",
            [
                *("image", "placementGroupId", "cloudInit", "adminPasswordEncryptionSshKeyId"),
                *("enableDynamicIp", "ipId", "ipIds", "protected", "rootVolume.boot"),
            ],
        ),
    ],
)
def test_create_only_inputs_are_ignored_on_update(kind: str, ignored: list[str], resources: Requests) -> None:
    for request in resources.values():
        assert list(request.ignoreChanges) == ignored or not request.type.endswith(f":{kind}")


def test_vm_keeps_its_host_boot_image_and_cloud_init_drive(resources: Requests) -> None:
    for request in of_kind(resources, "VmLegacy").values():
        assert {"nodeName", "disks[0].importFrom", "initialization", "cdrom"} <= set(request.ignoreChanges)


def test_replaced_machine_gets_its_config_again(resources: Requests, topology: Topology) -> None:
    for name, request in of_kind(resources, "ConfigurationApply").items():
        vms = machine_of(resources, topology, name)
        membership, release = (f"talos-lifecycle:index:{kind}::{name}" for kind in ("Membership", "Release"))
        assert urn_suffixes(resources["Membership", name].replace_with) == vms
        assert urn_suffixes(resources["Release", name].replace_with) == {membership}
        assert urn_suffixes(request.replace_with) == {membership, release}
        assert {*vms, membership} <= urn_suffixes(request.dependencies)


def test_interrupted_replacement_leaves_no_old_entry_beside_the_new_one(resources: Requests) -> None:
    for kind in ("Membership", "Release", "ConfigurationApply"):
        assert {request.deleteBeforeReplace for request in of_kind(resources, kind).values()} == {True}


def test_node_leaves_cluster_before_machine_is_deleted(resources: Requests, topology: Topology) -> None:
    for name, request in of_kind(resources, "Membership").items():
        vms = machine_of(resources, topology, name)
        assert request.deleteBeforeReplace and vms <= urn_suffixes(request.dependencies)


def test_config_is_applied_after_talos_upgrade(resources: Requests) -> None:
    for name, request in of_kind(resources, "ConfigurationApply").items():
        assert f"talos-lifecycle:index:Release::{name}" in urn_suffixes(request.dependencies)


def test_vm_is_deleted_before_its_replacement(resources: Requests) -> None:
    assert all(request.deleteBeforeReplace for request in machines(resources).values())


def test_machine_timeouts_equal_rollout_timeout(resources: Requests, topology: Topology) -> None:
    timeout = topology.rollout.timeout
    for request in machines(resources).values():
        inputs, options = MessageToDict(request.object), request.customTimeouts
        names = ("timeoutCreate", "timeoutShutdownVm", "timeoutStartVm", "timeoutStopVm")
        timeouts = {inputs.get(name) for name in names} | {options.create, options.update, options.delete}
        assert "timeoutCreate" not in inputs or set(names) <= set(request.ignoreChanges)
        assert timeouts == ({timeout, ""} if "timeoutCreate" in inputs else {None, f"{timeout}s"})


def test_vm_depends_on_providers_of_its_dependents(resources: Requests) -> None:
    """To replace a VM, Pulumi first deletes its dependents, so their providers must already be registered."""
    providers = {f"pulumi:providers:{package}" for package in ("talos::talos", "talos-lifecycle::machines")}
    for request in machines(resources).values():
        assert providers <= urn_suffixes(request.dependencies)


MACHINE_CHANGE = ("platform preflight", "report machine reboots", "health gate before machine change")


@pytest.mark.parametrize(
    ("kind", "moment", "hooks"),
    [
        ("Membership", "before_create", ["record new resource", "report machine replacement"]),
        ("ConfigurationApply", "before_create", ["relay check", "health gate before join", "announce call to relay"]),
        (
            "ConfigurationApply",
            "before_update",
            ["relay check", "report config impact", "health gate before config change", "announce call to relay"],
        ),
        ("ConfigurationApply", "after_create", ["health gate after join"]),
        ("ConfigurationApply", "after_update", ["health gate after config change"]),
        ("ConfigurationApply", "on_error", ["a node failed"]),
        ("Release", "before_create", ["record new resource", "health gate before upgrade"]),
        ("Release", "before_update", ["health gate before upgrade"]),
        ("Release", "after_create", ["health gate after upgrade"]),
        ("Release", "after_update", ["health gate after upgrade"]),
        ("Release", "on_error", ["an upgrade failed"]),
        ("VmLegacy", "before_update", [*MACHINE_CHANGE, "prepare a VM for the provider"]),
        ("VmLegacy", "after_update", ["health gate after machine change"]),
        ("VmLegacy", "after_create", ["a VM was created"]),
        ("VmLegacy", "on_error", ["a VM was not created", "start a VM after a failed update", "a machine failed"]),
        ("Server", "before_update", ["volume removal check", *MACHINE_CHANGE]),
        ("Server", "after_update", ["health gate after machine change"]),
        ("Server", "on_error", ["a machine failed"]),
        ("Manifests", "before_create", ["report manifest changes"]),
        ("Manifests", "before_update", ["report manifest changes"]),
        ("Instance", "before_update", [*MACHINE_CHANGE]),
        ("Instance", "after_update", ["health gate after machine change"]),
        ("Instance", "on_error", ["a server is in error", "a machine failed"]),
        ("Bootstrap", "before_create", ["wait for installation", "announce call to relay"]),
        ("Kubeconfig", "before_create", ["relay check", "wait for cluster health", "announce call to relay"]),
    ],
)
def test_health_gate_hooks_surround_each_change(kind: str, moment: str, hooks: list[str], resources: Requests) -> None:
    for request in of_kind(resources, kind).values():
        assert list(getattr(request.hooks, moment)) == hooks


def test_no_other_resource_has_hooks(resources: Requests) -> None:
    with_hooks = {kind for (kind, _), request in resources.items() if request.hooks.ByteSize()}
    machine = {"VmLegacy", "Instance", "Server", "Membership", "Release", "ConfigurationApply"}
    assert with_hooks <= {*machine, "Bootstrap", "File", "Manifests", "ManifestSecrets", "Kubeconfig"}


def test_bootstrap_waits_only_for_its_own_node_config(resources: Requests, topology: Topology) -> None:
    (bootstrap,) = of_kind(resources, "Bootstrap").values()
    applied = {urn for urn in urn_suffixes(bootstrap.dependencies) if "ConfigurationApply" in urn}
    assert applied == {f"talos:machine/configurationApply:ConfigurationApply::{topology.bootstrap.name}"}


def test_bootstrap_starts_only_once_all_control_plane_machines_exist(resources: Requests, topology: Topology) -> None:
    (bootstrap,) = of_kind(resources, "Bootstrap").values()
    members = {urn.rpartition("::")[2] for urn in urn_suffixes(bootstrap.dependencies) if "Membership" in urn}
    assert members == {node.name for node in topology.controlplanes}


def test_manifests_wait_for_control_planes_but_not_workers(resources: Requests, topology: Topology) -> None:
    (manifests,) = of_kind(resources, "Manifests").values()
    applied = {urn.rpartition("::")[2] for urn in urn_suffixes(manifests.dependencies) if "ConfigurationApply" in urn}
    assert applied == {node.name for node in topology.controlplanes}


def test_protected_kubeconfig_depends_on_every_resource(resources: Requests) -> None:
    by_urn = {f"{request.type}::{name}": request for (kind, name), request in resources.items() if kind != "Stack"}
    (kubeconfig,) = urns(resources, "Kubeconfig")
    reached, todo = set[str](), [kubeconfig]
    while todo:
        urn = todo.pop()
        if urn in by_urn and urn not in reached:
            reached.add(urn)
            request = by_urn[urn]
            todo += urn_suffixes([*request.dependencies, request.parent, request.provider.rpartition("::")[0]])
    assert reached == set(by_urn)


def test_state_is_read_before_any_custom_resource(resources: Requests) -> None:
    assert [len(request.state_migrations) for request in of_kind(resources, "Cluster").values()] == [1]
    assert len(resources["BringUp", "bring-up"].state_migrations) == 1
    order = list(resources)
    assert order.index(("BringUp", "bring-up")) < min(order.index(key) for key in resources if resources[key].custom)


def test_images_wait_for_schematic_registration(resources: Requests) -> None:
    for request in (
        of_kind(resources, "File") | (of_kind(resources, "ImageFile") or of_kind(resources, "Image"))
    ).values():
        assert any("Schematic" in urn for urn in urn_suffixes(request.dependencies))


def test_node_config_does_not_depend_on_other_nodes(resources: Requests, topology: Topology) -> None:
    for name, request in of_kind(resources, "ConfigurationApply").items():
        others = {node.name for node in topology.nodes} - {name}
        assert not {urn.rpartition("::")[2] for urn in urn_suffixes(request.dependencies)} & others
