"""Follow a new cluster name in the state. The program cannot, because Pulumi shows it only the state of that name."""

import re

from talos_stacks.cli.commands.up.preparation import ask
from talos_stacks.cli.deployed import backend
from talos_stacks.cli.output.terminal import print_result
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.pulumi_state import StateIndex, tokens
from talos_stacks.topology.state_check import RENAMED_PREFIX

_NEW_NAME = re.compile(f"{re.escape(RENAMED_PREFIX)}([^,]+),")


def follow_new_name(stack: StackFile, state: StateIndex, error: str, *, yes: bool) -> bool:
    """Rename the Cluster component if a preview's ``error`` asks for that, and return whether it was renamed."""
    new, cluster = _NEW_NAME.search(error), state.only(tokens.CLUSTER)
    if new is None or cluster is None or cluster.name == new[1]:
        return False
    question = f"The preview needs the cluster {cluster.name} to be named {new[1]} in the state. Rename it there?"
    ask(question, f"{cluster.name} was not renamed", yes=yes)
    backend.rename_resource(stack, cluster.urn, new[1])
    print_result(f"==> renamed {cluster.name} to {new[1]} in the state; no node was changed")
    return True
