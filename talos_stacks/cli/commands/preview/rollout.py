"""Describe the deployed and the desired nodes to the rollout plan, from the steps of a Pulumi preview."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from talos_stacks.cli.commands.preview.pulumi_preview import Step
from talos_stacks.lifecycle.rollout.plan import Desired, NodeState, plan_rollout
from talos_stacks.lifecycle.rollout.steps import RolloutPlan
from talos_stacks.machineconfig.config_images import ConfigImages, kubernetes_images
from talos_stacks.pulumi_state.inputs import reboot_causes
from talos_stacks.releases.versions import ImageRef
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS

Nodes = dict[str, NodeState]


def plan_of(
    steps: Sequence[Step],
    topology: Topology | None = None,
    configs: Mapping[str, tuple[str, str]] | None = None,
    running: Mapping[str, str] | None = None,
) -> RolloutPlan:
    """Return the plan. ``configs`` has each node's old and new config, and ``running`` those that the nodes have."""
    deployed: Nodes = {}
    desired: Nodes = {}
    for name, (old, new) in (configs or {}).items():
        if topology and topology.node(name).hold:  # Pulumi has no step for what it misses.
            deployed[name], desired[name] = _according_to(old), _according_to(new)
        else:
            deployed[name], desired[name] = NodeState(config=old), NodeState(config=new)
    for name, text in (running or {}).items():
        if text != deployed[name].config:
            _set(deployed, name, edited_config=text)
    machines = {}
    for step in steps:
        if step.is_machine_update and topology:
            causes = PLATFORMS[topology.platform.kind].reboots
            machines[step.name] = bool(reboot_causes(step.old_inputs, step.new, causes, step.old))
        if step.op == "update" and step.kind == "Kubernetes":
            _read_kubernetes(step, deployed, desired)
        elif step.op == "update":
            _read_update(deployed, step, step.old)
            _read_update(desired, step, step.new)
    replaced = _read_arrivals_and_departures(steps, deployed, desired)
    return plan_rollout(deployed, Desired(desired, topology, replaced, machines))


def _according_to(config: str) -> NodeState:
    installer = ImageRef.parse(ConfigImages.of(config).installer)
    return NodeState(talos=(installer.tag, installer.name), kubernetes=kubernetes_images(config), config=config)


def _read_update(nodes: Nodes, step: Step, values: Mapping[str, Any]) -> None:
    if step.kind == "Release":
        _set(nodes, step.name, talos=(values["version"], values["schematic"]))
    elif step.kind == "Membership":
        _set(nodes, step.name, address=values["address"])


def _read_kubernetes(step: Step, deployed: Nodes, desired: Nodes) -> None:
    """A node that joined after the last upgrade is only in the old inputs."""
    running = {
        entry["node"]: entry["images"] for side in (step.old_inputs, step.old) for entry in side.get("nodes", ())
    }
    for entry in step.new["nodes"]:
        if entry["node"] in running and isinstance(entry["images"], Mapping) and not entry.get("hold"):
            _set(deployed, entry["node"], kubernetes=running[entry["node"]])
            _set(desired, entry["node"], kubernetes=entry["images"])


def _read_arrivals_and_departures(steps: Iterable[Step], deployed: Nodes, desired: Nodes) -> set[str]:
    """Return the nodes that are replaced. Deleting a Membership is what removes a node."""
    replaced = set()
    for step in sorted(steps, key=lambda step: step.kind):
        name = step.name
        if step.kind == "ConfigurationApply" and step.op == "create":
            deployed.pop(name, None)
            _set(desired, name, address=str(step.new.get("node", "")))
        elif step.kind == "Departure" and step.op != "delete":
            deployed[name] = NodeState(is_kubeadm=True)
            replaced.add(name)
        elif step.kind == "Membership" and step.op in ("delete", "replace"):
            _set(deployed, name, address=step.old.get("address", ""), has_data=not step.old.get("stage"))
            if step.op == "replace":
                _set(desired, name)
                replaced.add(name)
    return replaced


def _set(nodes: Nodes, name: str, **parts: Any) -> None:
    nodes[name] = replace(nodes.get(name, NodeState()), **parts)
