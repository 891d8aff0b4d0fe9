"""Rules for a change of the counters in ``secrets.rotations``."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, plural
from talos_stacks.state.properties import KINDS

from .change import StackChange

_CA_STEPS = "all nodes trust the new CA, then switch to it, then drop the old one"
_STEPS = {
    "talos": _CA_STEPS,
    "kubernetes": _CA_STEPS,
    "token": "the new token is created in Kubernetes, all nodes get it and restart their kubelets, the control"
    " planes also restart their API servers one at a time, then the old one is deleted",
}
_FOLLOW_UP = {
    "talos": "Old talosconfigs stop working: issue new ones with `talos-stacks access --role ROLE --out FILE`",
    "kubernetes": "Old kubeconfigs stop working: run `talos-stacks kubeconfig --force`. The pods that have the old"
    " CA are restarted, one of each workload at a time (docs/reference/secrets.md#phases-of-a-ca-rotation)",
    "token": "No node can join with the old token: machine configs that were generated elsewhere need the new one",
}
"""What the user must do after each kind of rotation."""


def check_counters(change: StackChange) -> Iterator[Finding]:
    """Reject a rotation counter that decreases, skips a number, or increases while the cluster is partly created."""
    state = change.state
    for kind, secret in KINDS.items():
        desired = getattr(change.topology.secrets.rotations, kind)
        current = state.started_rotations.get(kind, 0)
        path = ("secrets", "rotations", kind)
        if desired < current:
            message = f"is below the rotation count of the {secret} ({current}), and a rotation cannot be undone"
            yield Finding.at(
                path, desired or NOTHING, message, f"set it to {current}, or {current + 1} to rotate again"
            )
        elif desired > current and state.nodes and not state.is_bootstrapped:
            message = "cannot be applied yet: nodes are configured, but the cluster is not bootstrapped"
            yield Finding.at(path, desired, message, f"set it to {current}, run `up`, then rotate")
        elif desired > current + 1 and state.is_bootstrapped:
            message = f"asks for more than one rotation: the {secret} was rotated {plural(current, 'time')}"
            yield Finding.at(path, desired, message, f"set it to {current + 1}")


def describe_rotations(change: StackChange) -> Iterator[str]:
    """Describe each pending rotation, including one that an interrupted update started."""
    for kind in change.pending.rotations:
        yield (
            f"the {KINDS[kind]} is rotated on {plural(len(change.state.nodes), 'node')} before any other change:"
            f" {_STEPS[kind]}. No node reboots, and the configs in the state are updated. {_FOLLOW_UP[kind]}"
        )
