"""Find out whether a stack is up to date and healthy, so that the stacks after it may change."""

from dataclasses import dataclass, replace

from talos_stacks.cli.commands.preview.pulumi_preview import run_preview
from talos_stacks.cli.deployed.history import History
from talos_stacks.cli.deployed.program_topology import with_program_topology
from talos_stacks.cli.project.stackfile import StackFile


@dataclass(frozen=True)
class Readiness:
    """One observation of a stack."""

    problems: tuple[str, ...] = ()
    changed_at: float = 0.0
    """The Unix time since which the stack runs its latest change."""


def assess(stack: StackFile) -> Readiness:
    """Check the last update, the nodes, etcd, Kubernetes and the health checks. Raises CliError."""
    history = History.read(stack)
    if not history.is_finished:
        return Readiness(("its last update has not succeeded",))
    stack = with_program_topology(stack)
    if not stack.has_cluster:
        return Readiness(changed_at=history.changed_at)
    from talos_stacks.cli.commands.up.cluster_problems import find_problems  # slow to import, and rarely needed

    return Readiness(find_problems(stack), history.changed_at)


def assess_with_preview(stack: StackFile) -> Readiness:
    """Assess a stack that this command has not updated. Only a preview shows a change of VMs or manifests."""
    readiness = assess(stack)
    if readiness.problems:
        return readiness
    preview = run_preview(stack)
    if preview.errors:
        return replace(readiness, problems=(f"its preview fails: {preview.errors[0]}",))
    return replace(readiness, problems=("it has pending changes",)) if preview.steps else readiness
