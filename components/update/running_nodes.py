"""Reject an update that would erase a running node that the user has not named, because the state has written it off.

The change rules and ``GuardedData`` protect the nodes that have joined according to the state. But the state lags
behind after `etcd restore`, after an interrupted join and after a failed removal. Deleting or replacing a Membership
resets whatever runs at its address, so those machines are asked first.
"""

import asyncio
from collections.abc import Collection

import pulumi

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_replacement_requested, replace_targets
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.state import StateResource
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology

from ..nodes.base import PlatformModule
from ..nodes.guards import requested_replacements
from ..runtime.messages import ERASURE_MANUAL, replacement_hint
from .observe import is_configured, is_part_of_update

_REFRESH = "`talos-stacks up --refresh`"


async def require_named_erasures(topology: Topology, module: PlatformModule, state: DeployedState) -> None:
    """Raise ``pulumi.RunError``. Of the previews, only that of an `up` contacts the nodes for this."""
    memberships = _unnamed_memberships(topology, state)
    errors = [_describe_lost_member(name) for name, item in memberships.items() if item.outputs.get("etcd")]
    replaced = module.replaced_nodes(topology, state.resources.entries)
    doubts = {name: doubt for name in memberships if (doubt := _find_doubt(name, topology, module, state, replaced))}
    if doubts and state.talos_cas and is_part_of_update():
        answers = await asyncio.gather(*(is_configured(NodeRef(name, state.locations[name]), state) for name in doubts))
        errors += [doubt for doubt, runs in zip(doubts.values(), answers, strict=True) if runs]
    if errors:
        raise pulumi.RunError("\n".join([*errors, "nothing was changed"]))


def _unnamed_memberships(topology: Topology, state: DeployedState) -> dict[str, StateResource]:
    """Return the Memberships whose nodes this update must not reset. It leaves held and unclaimed nodes alone."""
    targets, urns = replace_targets(), state.resources.replacement_urns()
    requested = {item.urn for item in state.resources if is_replacement_requested(item, targets)}
    named = {
        *(node.name for node in (*topology.retiring, *topology.held)),
        *requested_replacements(state.resources.entries, ()),
        *state.unclaimed,
    }
    return {
        name: item
        for name, item in state.resources.existing(tokens.MEMBERSHIP).items()
        if name in state.memberships - named and requested.isdisjoint([item.urn, *urns[name]])
    }


def _describe_lost_member(name: str) -> str:
    return (
        f"{name} was not an etcd member at the last refresh, and cannot rejoin without being erased; run"
        f" `talos-stacks etcd rejoin {name}`, which erases its /var, or `talos-stacks replace {name}`; once it is a"
        f" member, run {_REFRESH} ({ERASURE_MANUAL})"
    )


def _find_doubt(
    name: str, topology: Topology, module: PlatformModule, state: DeployedState, replaced: Collection[str]
) -> str:
    """Return the error in case a node runs. It is empty if the update keeps the node, or another rule guards it."""
    address = state.locations[name]
    subject = f"{name} ({address}) runs with this cluster's config"
    node = next((node for node in topology.nodes if node.name == name), None)
    if node is None:
        is_renamed = not module.creates_machines and any(str(other.address) == address for other in topology.nodes)
        hint = f"restore its entry; to erase the node, set `retire: true` there ({ERASURE_MANUAL})"
        return "" if is_renamed else f"{subject}, but is missing from the stack file; {hint}"
    if name in state.reset_nodes:
        return f"{subject}, but the state has it as reset, so this update would erase it; run {_REFRESH}"
    if name in state.configured:
        return ""
    if name in replaced:
        return f"{subject}, and this update would replace its VM; {replacement_hint(topology, list(replaced))}"
    has_own_address = not (module.assigns_addresses or name in state.own_machines)
    has_moved = has_own_address and str(node.address) != address
    if has_moved or node.is_controlplane != (state.member_roles[name] == "controlplane"):
        return f"{subject}, and its new address or role would erase it; {replacement_hint(topology, [name])}"
    return ""
