"""Fake nodes that answer from memory, and the Pulumi state of their stack."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.clients.talos import Credentials
from talos_stacks.engine.cluster.running_configs import RunningConfig
from talos_stacks.engine.configs.rendered_configs import prepare
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.machinery import Bundle
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node
from tests.cli.states import deployed_state


@dataclass
class FakeNodes:
    """The nodes of the lab stack. ``texts`` has their running machine configs."""

    checkout: Path
    bundle: Bundle
    credentials: Credentials
    secrets: dict[str, str] = field(default_factory=dict)
    texts: dict[str, str] = field(default_factory=dict)

    def state(self, stack: StackFile) -> DeployedState:
        """Return the stack's state, with the current secrets."""
        return deployed_state(self.bundle, self.credentials, dict(self.secrets))

    def apply(self) -> None:
        """Give every node the machine config that the files render to now."""
        stack = read("lab", self.checkout)
        prepared = prepare(stack, state=self.state(stack))
        self.texts.update({node.name: prepared.final(node) for node in prepared.nodes([])})

    def ask(self, nodes: Sequence[Node], credentials: Credentials) -> tuple[RunningConfig, ...]:
        """Replace ``running_configs.ask``."""
        assert credentials.crt == self.credentials.crt
        return tuple(
            RunningConfig(node, self.texts[node.name])
            if node.name in self.texts
            else RunningConfig(node, error="it is off")
            for node in nodes
        )
