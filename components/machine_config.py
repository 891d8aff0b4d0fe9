"""The MachineConfig component, which generates the machine config of one node."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Self

import pulumi

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.core import tokens
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.node.task_inputs import use_routes
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.schematic import installed_release
from talos_stacks.machinery import Bundle, generate_configuration
from talos_stacks.machinery.clients import issue_identity
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.topology import Node, Topology

from .inputs.patches import PatchesInput
from .inputs.plan import default_config, render_patches
from .inputs.topology import TopologyInput, to_mapping
from .runtime.registry import current_program
from .state.migrations import StateReader


async def warn_of_other_version(topology: Topology, node: Node, bundle: Bundle) -> None:
    """Ask a configured node for its version. This never fails, because its next config may be a repair."""
    desired = installed_release(topology, node)
    use_routes(topology)
    try:
        reader = issue_identity(bundle.os, "os:reader", timedelta(hours=1)).pair
        credentials = Credentials(bundle.os.crt.encode(), reader.crt.encode(), reader.key.encode())
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            running = (await (await client_pool.client(node)).version()).tag
    except (TalosError, ValueError) as error:
        problem = f"{node.name} is not known to run Talos {desired} ({error})"
    else:
        if running == desired:
            return
        problem = f"{node.name} runs Talos {running} and not {desired}"
    pulumi.log.warn(f"{problem}; a program without a Cluster upgrades no node, so use `talosctl upgrade`")
    send(ProgramReport(caveats=[problem]))


@dataclass(frozen=True)
class MachineConfigArgs:
    """The arguments of ``MachineConfig``. Use ``for_nodes`` to build them."""

    topology: Topology
    node: Node
    bundle: pulumi.Output[Bundle]
    """The ``bundle`` of ``MachineSecrets``."""
    patches: pulumi.Input[Sequence[Patch]]
    """The node's rendered patches with their secret values, in the order in which they apply."""

    @classmethod
    def for_nodes(
        cls,
        topology: TopologyInput,
        bundle: pulumi.Output[Bundle],
        config: pulumi.Config | None = None,
        *,
        patches: PatchesInput | None = None,
    ) -> dict[str, Self]:
        """Validate a topology, render and check its patches, and return the arguments by node name.

        ``config`` holds the secrets that patches use; its default is that of ``ClusterArgs``, as is the form of
        ``patches``.
        """
        plan = render_patches(to_mapping(topology), config or default_config(), patches or {})
        return {node.name: cls(plan.topology, node, bundle, plan.filled_patches(node)) for node in plan.topology.nodes}


class MachineConfig(pulumi.ComponentResource):
    """A node's base config with its patches applied. This component has no child resources.

    A config upgrades no node, so each later update warns if the node runs another Talos version.
    """

    text: pulumi.Output[str]
    """The final machine config, as a secret. It is unknown in a preview until the machine secrets exist."""

    def __init__(self, name: str, args: MachineConfigArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        state = StateReader()
        reader = pulumi.ResourceOptions(state_migrations=[state.read])
        super().__init__(tokens.MACHINE_CONFIG, name, None, pulumi.ResourceOptions.merge(opts, reader))

        async def check_version(text: str) -> str:
            await self.urn.future()  # Pulumi has passed in the state by then.
            if state.resources and not current_program().cluster_name and (bundle := await args.bundle.future()):
                await warn_of_other_version(args.topology, args.node, bundle)
            return text

        # register_outputs is skipped, because each call makes Pulumi write the whole state.
        self.text = config_text(args).apply(check_version)


def config_text(args: MachineConfigArgs) -> pulumi.Output[str]:
    """Generate a node's machine config without registering a resource."""

    def generate(bundle: Bundle, patches: Sequence[Patch]) -> str:
        return generate_configuration(generate_args(args.topology, args.node, patches, bundle))

    if isinstance(patches := args.patches, Sequence):  # The SDK would make an Output of each patch, which is slow.
        return args.bundle.apply(lambda bundle: generate(bundle, patches))
    return pulumi.Output.all(args.bundle, patches).apply(lambda values: generate(*values))
