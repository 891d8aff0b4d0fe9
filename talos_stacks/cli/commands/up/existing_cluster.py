"""Find signs that a stack which the backend lacks is not new. A second state would give its machines other secrets."""

import asyncio
from contextlib import suppress

from talos_stacks.cli.deployed import backend
from talos_stacks.cli.deployed.cluster_context import load_topology
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.project.all_stacks import valid_topologies
from talos_stacks.cli.project.stack import StackRef
from talos_stacks.cli.project.stackfile import StackFile, has_encrypted_values
from talos_stacks.clients.talos import address_map
from talos_stacks.clients.talos.tls import demands_certificate
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.node.routes import talos_servers
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.stack import PulumiStack, project_name
from talos_stacks.topology import Topology


def sign_of_existing_cluster(stack: StackFile, target: PulumiStack) -> str:
    """Return what shows that the stack's cluster already has a state, or "" if nothing does. Raises CliError."""
    if target.setting("encryptionsalt") or target.setting("encryptedkey"):
        return f"{stack.path.name} has the key of an existing stack"
    if has_encrypted_values(stack):  # Pulumi Cloud keeps the key itself
        return f"{stack.path.name} has values that an existing stack has encrypted"
    topologies = valid_topologies(stack.folder)
    topology = topologies.pop(stack.name, None)
    if topology is None:
        if stack.has_cluster and project_name(stack.folder) == PROJECT:  # another program may complete the topology
            load_topology(stack)  # raises its errors, so that the corrected file is checked too
        return ""
    for name, other in topologies.items():
        is_same_cluster = other.name == topology.name and other.endpoint == topology.endpoint
        if is_same_cluster and _is_deployed(StackRef(name, stack.folder / f"Pulumi.{name}.yaml")):
            return f"the deployed stack {name} has the same cluster name and endpoint"
    if topology.secrets.import_from:  # an import is meant for a running cluster, and keeps its secrets
        return ""
    if configured := asyncio.run(_configured_machines(topology)):
        return f"a configured Talos node answers at {join_names(configured, limit=3)}"
    return ""


def _is_deployed(stack: StackRef) -> bool:
    with suppress(CliError):
        return bool(backend.resources(stack))
    return False


async def _configured_machines(topology: Topology) -> list[str]:
    """Return the node addresses and Talos endpoints at which a machine has left maintenance mode."""
    servers = talos_servers(topology)
    answers = await asyncio.gather(*(demands_certificate(*address_map.split_host_port(server)) for server in servers))
    return [server for server, is_configured in zip(servers, answers, strict=True) if is_configured]
