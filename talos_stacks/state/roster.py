"""The identities that a stack expects of its machines, according to its state and to its files."""

import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.core.secrets.masking import is_secret_name
lazy from talos_stacks.clients.talos import decode
lazy from talos_stacks.core import limits
lazy from talos_stacks.machineconfig import Plan
lazy from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
lazy from talos_stacks.machineconfig.layers import layer_folders, patch_files_in
lazy from talos_stacks.machineconfig.model import Patch
lazy from talos_stacks.machineconfig.placeholder import has_placeholder
lazy from talos_stacks.machineconfig.plan import unchecked_plan
lazy from talos_stacks.state.deployed import DeployedState
lazy from talos_stacks.topology import Node, Topology

_IDENTITY_FIELDS = re.compile(r"clusterName|HostnameConfig|(?<!kubernetes\.io/)hostname\b")
_PRINTS = re.compile(r"\{\{|\{%[-+]?\s*(?!(?:if|elif|else|endif|for|endfor)\b)\w")
"""Template code that does more than to choose or repeat the file's own text."""


def recorded_roster(state: DeployedState) -> Roster:
    identities = {name: (decode.machine_identity(applied.text),) for name, applied in state.nodes.items()}
    return Roster(identities, state.unclaimed)


def desired_roster(plan: Plan) -> Roster:
    """Return the identity that the files give each node, including those that retire."""
    nodes = (*plan.topology.nodes, *plan.topology.retiring)
    return Roster({node.name: (_desired_identity(plan, node),) for node in nodes})


def roster_of_files(topology: Topology, patches: Path, given: Mapping[str, str] | None = None) -> Roster:
    """Return the ``desired_roster`` of a project. An error in a patch must not block a repair, and is ignored.

    Rendering is slow, so it needs a patch of the project that names a field of the identity, or that prints anything.
    ``given`` has the patches of the program.
    """
    folders = {folder for node in topology.nodes for folder in layer_folders(topology, node)}
    if given or any(_may_render_identity(file) for folder in folders for file in patch_files_in(patches, folder)):
        return desired_roster(unchecked_plan(topology, patches, given or {})[0])
    return Roster({node.name: (_default_identity(topology, node),) for node in (*topology.nodes, *topology.retiring)})


def update_roster(plan: Plan, state: DeployedState) -> Roster:
    """Return what machines may report during an update: their applied identity, or the one that it gives them."""
    desired = desired_roster(plan)
    recorded = _without_secrets(recorded_roster(state), desired)
    # A retiring node gets no config, so its entry in the stack file adds nothing to the state.
    retiring = [node.name for node in plan.topology.retiring if node.name in state.nodes]
    return recorded | desired.without(retiring) | _renamed_workers(plan, state, recorded)


def _without_secrets(recorded: Roster, desired: Roster) -> Roster:
    """Treat a name that a patch has taken from a secret as unknown, because the state has the roster in plaintext."""

    def public(applied: str, wanted: str) -> str:
        is_secret = has_placeholder(wanted) or (applied != wanted and is_secret_name(applied))
        return "" if is_secret else applied

    identities = {}
    for name, (old,) in recorded.identities.items():
        (new,) = desired.identities.get(name, (MachineIdentity(hostname=name),))
        cluster, hostname = public(old.cluster, new.cluster), public(old.hostname, new.hostname)
        identities[name] = (MachineIdentity(cluster, hostname, old.role),)
    return Roster(identities, recorded.unclaimed)


def _renamed_workers(plan: Plan, state: DeployedState, recorded: Roster) -> Roster:
    """A new name at the address of a worker that the stack file no longer keeps is the same machine."""
    kept = {node.name for node in plan.topology.nodes}
    former = {address: name for name, address in state.addresses.items() if name not in kept}
    identities = {}
    for node in plan.topology.nodes:
        if old_name := former.get(str(node.address)):
            identities[node.name] = recorded.identities[old_name]
    return Roster(identities)


def _desired_identity(plan: Plan, node: Node) -> MachineIdentity:
    patches = plan.patches.get(node.name, ())
    if _may_set_identity(patches):
        final = build_shared_config(plan.topology, node, patches)
        if isinstance(final, FinalConfig):
            return decode.machine_identity(final.text)
    return _default_identity(plan.topology, node)


def _default_identity(topology: Topology, node: Node) -> MachineIdentity:
    return MachineIdentity(topology.name, node.name, node.machine_type)


def _may_render_identity(file: Path) -> bool:
    try:
        source = limits.read_text(file, errors="replace")
    except OSError:  # Rendering decides what a large or unreadable file means.
        return True
    return bool(_IDENTITY_FIELDS.search(source) or _PRINTS.search(source))


def _may_set_identity(patches: Iterable[Patch]) -> bool:
    """Building a config is slow, and only imported or waived patches set these fields."""
    return any(_IDENTITY_FIELDS.search(patch.text) for patch in patches if not patch.is_built_in)
