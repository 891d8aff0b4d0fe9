"""Read the machine secrets from a running cluster, and check that it is the one in the stack file."""

from collections.abc import Iterator, Sequence

from talos_stacks.cli.deployed.cluster_context import run_async
from talos_stacks.cli.deployed.running_configs import RunningConfig, fetch_configs
from talos_stacks.clients.talos import Credentials, decode
from talos_stacks.clients.talos.errors import WrongMachineError
from talos_stacks.core.errors import CliError
from talos_stacks.core.machine_identity import Roster
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.polling import COMMAND_PROBE, label
from talos_stacks.machinery import Bundle, parse_configuration
from talos_stacks.migration.talos import Machine
from talos_stacks.migration.talos.run import secrets_of
from talos_stacks.topology import Topology

MANUAL = "docs/how-to/lost-state.md"


def read_secrets(topology: Topology, roster: Roster, credentials: Credentials) -> Bundle:
    """Return the cluster's secrets. Raises CliError if an import would configure a node or bootstrap etcd."""
    configs = fetch_configs((*topology.controlplanes, *topology.workers, *topology.retiring), credentials)
    if problems := list(_node_problems(configs)):
        raise CliError("\n".join(["the state was not rebuilt", *problems]))
    node, configuration = configs[0].node, parse_configuration(configs[0].text)
    if problems := list(_wrong_machines(configs, roster)):
        raise CliError("\n".join(["the state was not rebuilt", *problems, "use the stack file of the last update"]))
    if not run_async(lambda: etcd.existence(topology.controlplanes, credentials, wait_options=COMMAND_PROBE)).exists:
        raise CliError("no control plane has etcd; first run `talos-stacks etcd restore SNAPSHOT --talosconfig FILE`")
    uses_own_key = topology.api_server.encryption not in ("none", "custom")
    return secrets_of(Machine(label(node), configuration), uses_own_key=uses_own_key).bundle


def _wrong_machines(configs: Sequence[RunningConfig], roster: Roster) -> Iterator[str]:
    for config in configs:
        if config.error:
            continue
        if reasons := roster.contradictions(config.node.name, decode.machine_identity(config.text)):
            yield str(WrongMachineError(label(config.node), reasons))


def _node_problems(configs: Sequence[RunningConfig]) -> Iterator[str]:
    unread = [config for config in configs if config.error and not config.node.retire]
    yield from (f"{label(config.node)}: {config.error}" for config in unread)
    if all(config.error for config in configs):
        yield "use a talosconfig of this cluster with the role os:admin, and check the route to the nodes"
    elif unread:
        yield f"repair these nodes, or leave them out for now ({MANUAL}#a-node-is-down)"
    for config in configs:
        if config.node.retire and not config.error:
            yield f"{label(config.node)}: still runs; remove its `retire` until the state is rebuilt"
