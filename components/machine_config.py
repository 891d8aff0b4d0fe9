"""The machine configuration of one node."""

from collections.abc import Sequence
from typing import Any

import pulumi

from talos_stacks.machineconfig.generation import arguments
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machinery import Bundle, generate_configuration
from talos_stacks.topology import Node, Topology


class MachineConfig(pulumi.ComponentResource):
    """Owns no resource: makes the base configuration and merges the node's patches (docs/adr/0055)."""

    text: pulumi.Output[str]
    """The final configuration, a secret as a whole, as the bundle is."""

    def __init__(
        self,
        topology: Topology,
        node: Node,
        bundle: pulumi.Output[Bundle],
        patches: pulumi.Input[Sequence[Patch]],
        opts: pulumi.ResourceOptions,
    ) -> None:
        """Make the configuration; unknown in the preview that first makes the secrets.

        ``bundle`` is a secret; ``patches`` have the values of their secrets, in the order in which they apply.
        """
        super().__init__("talos-stacks:index:MachineConfig", node.name, None, opts)

        def made(known: Sequence[Any]) -> str:
            secrets, filled = known
            return generate_configuration(arguments(topology, node, filled, secrets))

        # No outputs are registered, as there are none (docs/adr/0008).
        self.text = pulumi.Output.all(bundle, patches).apply(made)
