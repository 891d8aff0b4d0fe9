"""Repeat an image's kernel arguments in the machine config where GRUB would otherwise boot without them.

Without ``grubUseUKICmdline``, the default before contract v1.12, the installer builds GRUB's command line from
machine.install and ignores the image's (Talos v1.13.9, bootloader/grub/install.go). Setting that key instead would drop
what the installer carries over from the running kernel, such as net.ifnames=0, and so could rename the node's links.

A built-in patch cannot do this, because the result depends on the user's patches.
"""

import json

from talos_stacks.machineconfig.checks.machine import KERNEL_ARGUMENTS, USE_UKI_CMDLINE
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.deletes import PATCH
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machinery.releases.talos_features import uses_uki_cmdline
from talos_stacks.topology import Node, Topology

ARGUMENTS_SOURCE = "generated/kernel-arguments.yaml"


def grub_arguments(topology: Topology, node: Node) -> tuple[str, ...]:
    """Return the arguments of the node's image that GRUB may need. Secure Boot never uses GRUB."""
    image = topology.image_of(node)
    is_exempt = image.secure_boot or "install-document" in topology.versions.documents or not topology.installs(node)
    return () if is_exempt else image.extra_kernel_args


def with_kernel_arguments(topology: Topology, node: Node, patches: tuple[Patch, ...]) -> tuple[Patch, ...]:
    """Put a patch with the arguments that the node's patches lack before them."""
    missing = _missing(NodePatches(topology, node, patches))
    text = f"machine:\n  install:\n    extraKernelArgs: {json.dumps(missing, ensure_ascii=False)}\n"
    return (Patch(ARGUMENTS_SOURCE, text, is_built_in=True), *patches) if missing else patches


def _missing(patches: NodePatches) -> list[str]:
    arguments = grub_arguments(patches.topology, patches.node)
    lists = [entry for _, entry in patches.fields(*KERNEL_ARGUMENTS)]
    if any(entry.get(PATCH) is not None for entry in lists):
        return [*arguments]  # an import deletes them to keep the node's config, which fails unless they exist
    default = uses_uki_cmdline(patches.topology.versions.contract)
    *_, uses_image = default, *(entry.text.lower() == "true" for _, entry in patches.fields(*USE_UKI_CMDLINE))
    own = {item.text for entry in lists for item in entry.items}
    return [] if uses_image else [argument for argument in arguments if argument not in own]
