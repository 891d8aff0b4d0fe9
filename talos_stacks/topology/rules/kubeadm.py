"""Validation rules for a kubeadm migration: which node replaces which machine, and what must wait until it ends."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, Path, did_you_mean
from talos_stacks.topology.kubeadm import machine_address_path
from talos_stacks.topology.topology import Topology

_SECTION = ("kubeadm",)
ADDRESS_REUSE_PLATFORMS = ("bare-metal", "openstack")
"""The platforms on which a node can be created or installed after the old machine has released its address."""


def check_unique_machines(topology: Topology) -> Iterator[Finding]:
    """Reject a kubeadm machine that is listed twice."""
    previous: dict[object, Path] = {}
    for index, node in enumerate(topology.kubeadm.nodes if topology.kubeadm else ()):
        for key, value in (("name", node.name), ("address", node.address)):
            path = (*_SECTION, "nodes", index, key)
            if value in previous:
                yield Finding.at(path, value, "is listed twice", "list each machine once", also=(previous[value],))
            previous[value] = path


def check_replaces(topology: Topology) -> Iterator[Finding]:
    """Require each ``replaces`` to name a different kubeadm machine of the same type."""
    old = {node.name: node for node in (topology.kubeadm.nodes if topology.kubeadm else ())}
    replaced_by: dict[str, str] = {}
    for index, node in enumerate(topology.nodes):
        if node.replaces is None:
            continue
        path, name = ("nodes", index, "replaces"), node.replaces
        if name not in old:
            hint = (
                f"use a listed name{did_you_mean(name, old)}" if old else "remove it: the stack has no kubeadm section"
            )
            yield Finding.at(path, name, "is not in kubeadm.nodes", hint)
        elif old[name].is_controlplane is not node.is_controlplane:
            message = f"is a {old[name].role}, but {node.name} is a {node.machine_type}"
            yield Finding.at(path, name, message, "replace a machine with a node of the same type")
        elif name in replaced_by:
            yield Finding.at(path, name, f"is already replaced by {replaced_by[name]}", "replace each machine once")
        replaced_by.setdefault(name, node.name)


def check_control_plane_replaced(topology: Topology) -> Iterator[Finding]:
    """Require at least one Talos control plane node that replaces a kubeadm one, to give access to the cluster."""
    if topology.kubeadm and not any(node.is_controlplane and node.replaces for node in topology.nodes):
        message = "has no control plane machine that a node replaces"
        yield Finding.at(_SECTION, NOTHING, message, "set `replaces: NAME` on a node with the role controlplane")


def check_up_to(topology: Topology) -> Iterator[Finding]:
    """Require ``upTo`` to name a node that joins, and not before the first Talos control plane node."""
    name = topology.kubeadm.up_to if topology.kubeadm else None
    order = [node.name for node in topology.migration.order] if topology.migration else []
    if name is not None and name not in order:
        hint = f"use one of {', '.join(order)}{did_you_mean(name, order)}"
        yield Finding.at((*_SECTION, "upTo"), name, "is not a node that joins the cluster", hint)
    elif name is not None and topology.migration and not any(node.is_controlplane for node in topology.migration.now):
        hint = "add a control plane node without `replaces`, which joins first"
        yield Finding.at((*_SECTION, "upTo"), name, "would join before any Talos control plane node", hint)


def check_address_reuse(topology: Topology) -> Iterator[Finding]:
    """Allow a kubeadm machine's name and address to be reused only by its replacement, once the machine is gone."""
    old = topology.kubeadm.nodes if topology.kubeadm else ()
    for index, node in enumerate(topology.nodes):
        path = ("nodes", index, "address")
        for machine_index, machine in enumerate(old):
            also = (machine_address_path(machine_index),)
            reuses, owned = node.address == machine.address, f"belongs to {machine.name}"
            if reuses and node.replaces != machine.name:
                hint = f"set `replaces: {machine.name}`, or give {node.name} another address"
                yield Finding.at(path, node.address, owned, hint, also)
            elif reuses and topology.platform.kind not in ADDRESS_REUSE_PLATFORMS:
                message = f"{owned}, which is still running when {node.name} is created"
                yield Finding.at(path, node.address, message, "use another address", also)
            elif (
                reuses
                and machine.is_controlplane
                and len(topology.migration.control_planes if topology.migration else ()) == 1
            ):
                message = f"{owned}, which would have to be removed first but has the only copy of the etcd data"
                yield Finding.at(path, node.address, message, "use another address", also)
            elif node.name == machine.name and not reuses:
                message = f"is also the name of kubeadm machine {machine.address}, whose etcd member would be removed"
                hint = f"use another name, or the address {machine.address}"
                yield Finding.at(("nodes", index, "name"), node.name, message, hint, also=(path, *also))


def check_server_ids(topology: Topology) -> Iterator[Finding]:
    """Require server IDs to be unique, and the platform to be OpenStack so that the servers can be stopped."""
    seen = set[str]()
    for index, node in enumerate(topology.kubeadm.nodes if topology.kubeadm else ()):
        path = (*_SECTION, "nodes", index, "server")
        if node.server and topology.platform.kind != "openstack":
            hint = "remove it: the update will ask you to power the machine off"
            message = f"is an OpenStack server, but the platform is {topology.platform.kind}"
            yield Finding.at(path, node.server, message, hint)
        elif node.server in seen:
            yield Finding.at(path, node.server, "already belongs to another machine", "use this machine's server ID")
        seen.add(node.server or "")


def check_imported_secrets(topology: Topology) -> Iterator[Finding]:
    """Require imported, unrotated secrets for a kubeadm migration, because nodes need the cluster's own CAs."""
    if topology.kubeadm and topology.secrets.generate:
        message, hint = "creates new CAs, with which no node can join", "use importFrom with the cluster's PKI"
        yield Finding.at(("secrets", "generate"), True, message, hint)
    if topology.kubeadm and topology.secrets.rotations:
        message = "would give the nodes different secrets than the kubeadm machines have"
        yield Finding.at(("secrets", "rotations"), NOTHING, message, "rotate after removing the `kubeadm` section")


def check_migration_encryption(topology: Topology) -> Iterator[Finding]:
    """Reject encrypting Secrets during a migration, because the kubeadm API servers do not have Talos's key."""
    mode = topology.api_server.encryption
    if topology.kubeadm and mode == "writes":
        message = "encrypts Secrets that the kubeadm API servers could not read"
        hint = f"use {topology.versions.plain} until you remove the `kubeadm` section"
        yield Finding.at(("apiServer", "encryption"), mode, message, hint)


def check_no_bootstrap(topology: Topology) -> Iterator[Finding]:
    """Reject bootstrap settings during a kubeadm migration, because a bootstrap would create a second cluster."""
    if topology.kubeadm is None:
        return
    hint = "remove it: the cluster in the `kubeadm` section is already running"
    if topology.bootstrap_node is not None:
        yield Finding.at(("bootstrapNode",), topology.bootstrap_node, "applies only to a new cluster", hint)
    if topology.bootstrap_given is not None:
        yield Finding.at(("bootstrap",), NOTHING, "applies only to a new cluster", hint)


def check_migration_endpoint(topology: Topology) -> Iterator[Finding]:
    """Require an endpoint that outlives the kubeadm machines, because existing clients keep using it."""
    if topology.kubeadm is None:
        return
    has_default = len(topology.controlplanes) == 1 or len(topology.api_server.load_balancers) == 1
    if topology.endpoint_given is None and topology.network.vip is None and has_default:
        message = "is required because the kubeconfigs of the kubeadm cluster already use one"
        yield Finding.at(("endpoint",), NOTHING, message, "use its controlPlaneEndpoint, such as https://k8s:6443")
    for index, node in enumerate(topology.kubeadm.nodes if topology.endpoint_given else ()):
        if topology.endpoint.address == node.address:
            message = f"is the address of {node.name}, which will be removed"
            hint = "first put a load balancer or DNS name in front, and renew kubeadm's certificates and kubeconfigs"
            yield Finding.at(("endpoint",), topology.endpoint, message, hint, also=(machine_address_path(index),))


def check_no_retirement(topology: Topology) -> Iterator[Finding]:
    """Reject retiring a control plane node during a migration, so that etcd membership changes one at a time."""
    for index, node in enumerate(topology.nodes if topology.kubeadm else ()):
        if node.retire and node.is_controlplane:
            message = f"would remove {node.name} from etcd while the migration is changing etcd membership"
            hint = "remove this key, finish the migration, and then retire the node"
            yield Finding.at(("nodes", index, "retire"), True, message, hint)
