"""The patch that gives every node the node CIDR mask sizes, which only control planes had as arguments."""

from collections.abc import Mapping
from pathlib import Path

from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.contracts.arguments import NETWORK_KIND, required_masks
from talos_stacks.machineconfig.contracts.file_edits import Edit, replacing_edits
from talos_stacks.machineconfig.contracts.meaning import Meaning
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machinery.values import get


def node_mask_edits(project: Path, raised: Plan, meanings: Mapping[str, Meaning]) -> list[Edit]:
    """Return the creation of the patch, unless the raised stack works without it. ``meanings`` are the old configs."""
    topology = raised.topology
    masks = dict(required_masks(topology.network.pod_subnets, meanings[topology.controlplanes[0].name]))
    name = f"patches/all/80-{topology.name}-node-masks.yaml.j2"
    if not masks or (project / name).exists() or not _lacks_masks(raised, masks):
        return []
    lines = [
        f'{{% if cluster.name == "{topology.name}" %}}',
        "# Talos compares the pod subnets with these sizes. Arguments of kube-controller-manager override them.",
        "apiVersion: v1alpha1",
        f"kind: {NETWORK_KIND}",
        *(f"{key}: {mask}" for key, mask in masks.items()),
        "{% endif %}\n",
    ]
    return list(replacing_edits(project, {}, {name: "\n".join(lines)}, topology.versions.contract))


def _lacks_masks(plan: Plan, masks: Mapping[str, int]) -> bool:
    for name, patches in plan.patches.items():
        final = build_shared_config(plan.topology, plan.topology.node(name), patches)
        network = final.documents.get(NETWORK_KIND) if isinstance(final, FinalConfig) else None
        if network and not all(get(network, key) for key in masks):
            return True
    return False
