"""The inputs from which a node's machine config is generated, shared by all code that generates one."""

from collections.abc import Sequence

from talos_stacks.machineconfig.contracts.parts import kept_fields, kept_kinds
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.paths import Path
from talos_stacks.machinery import Bundle, GenerateArgs
from talos_stacks.topology import Node, Topology

_COMPONENTS = ("apiServer", "controllerManager", "scheduler", "proxy")


def generate_args(
    topology: Topology, node: Node, patches: Sequence[Patch], bundle: Bundle, *, lenient: bool = False
) -> GenerateArgs:
    """Return the generation arguments for a node. The Pulumi program never sets ``lenient``."""
    declined = topology.versions.without_defaults
    reads_plaintext = "encrypted-only" in declined
    return GenerateArgs(
        cluster_name=topology.name,
        cluster_endpoint=topology.endpoint.url,
        machine_type=node.machine_type,
        machine_secrets=bundle,
        talos_version=str(topology.versions.contract),
        runs=str(topology.talos_of(node)),
        kubernetes_version=str(topology.versions.kubernetes),
        patches=tuple(patch.text for patch in patches),
        encryption=topology.api_server.encryption or ("writes" if reads_plaintext else ""),
        tolerant=True,
        lenient=lenient,
        kept_fields=kept_fields(declined),
        omitted_kinds=frozenset(kept_kinds(declined)),
    )


def argument_sources(topology: Topology, node: Node) -> dict[Path, tuple[Path, ...]]:
    """Map each config path that an argument sets to the stack file keys behind it, most relevant first."""
    node_path = topology.place_of(node)
    images = (("machine", "kubelet"), *(("cluster", part) for part in _COMPONENTS))
    return {
        ("cluster", "clusterName"): (("name",),),
        ("cluster", "controlPlane", "endpoint"): (("endpoint",), ("network", "vip"), (*node_path, "address")),
        ("machine", "type"): ((*node_path, "role"),),
        **{(*path, "image"): (("versions", "kubernetes"),) for path in images},
    }
