"""Follow a new cluster name in the state. The program cannot, because Pulumi shows it only the state of that name."""

from talos_stacks.cli.commands.up.preparation import ask
from talos_stacks.cli.deployed import backend
from talos_stacks.cli.output.terminal import print_result
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core import tokens
from talos_stacks.state import StateIndex


def follow_new_name(stack: StackFile, state: StateIndex, name: str, *, yes: bool) -> bool:
    """Rename the Cluster component if the program has reported another ``name``, and return whether it was renamed."""
    cluster = state.only(tokens.CLUSTER)
    if not name or cluster is None or cluster.name == name:
        return False
    question = f"The preview needs the cluster {cluster.name} to be named {name} in the state. Rename it there?"
    ask(question, f"{cluster.name} was not renamed", yes=yes)
    backend.rename_resource(stack, cluster.urn, name)
    print_result(f"==> renamed {cluster.name} to {name} in the state; no node was changed")
    return True
