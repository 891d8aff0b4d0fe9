"""Find Cilium's settings in the charts, manifest folders and patches of a stack."""

from collections.abc import Iterable, Sequence

from talos_stacks.machineconfig.cilium.settings import CONFIG_MAP, CiliumSettings
from talos_stacks.machineconfig.model import Patch
from talos_stacks.topology import Node, Topology


def find_cilium(topology: Topology, control_planes: Iterable[tuple[Node, Sequence[Patch]]]) -> CiliumSettings | None:
    """Return the settings in the patches of the first control plane that has any, or None.

    The patches are merged first, because a later one may replace or delete a manifest.
    """
    for node, patches in control_planes:
        if not any(CONFIG_MAP in patch.text for patch in patches):
            continue
        # These are slow to import, and most stacks do not get here.
        from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
        from talos_stacks.machineconfig.pod_network import cilium_part

        final = build_shared_config(topology, node, patches, lenient=True)
        if isinstance(final, FinalConfig) and (part := cilium_part(final.configuration)):
            return part.cilium
    return None
