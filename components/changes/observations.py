"""What the change rules need to know beyond the state and the stack file."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field


@dataclass(frozen=True, kw_only=True)
class Observations:
    """The results of ``update.observe``, which queries a node only if the update makes a change that depends on it."""

    configs_with_secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The new config of each control plane, with the real secrets in place of the placeholders."""
    harmless_volumes: Set[tuple[str, str]] = frozenset()
    """The node and the name of each changed user volume that already is as its new config says, or does not work."""
    silent_nodes: Set[str] = frozenset()
    """The nodes that did not report their volumes."""
    host_paths: Mapping[str, Sequence[str]] | None = field(default_factory=dict)
    """The pods that mount each path of their node, or None if Kubernetes did not respond."""
    kept: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The nodes whose config in the plan keeps an old behavior of Talos, by the id of the change."""
    not_kept: Mapping[str, Set[str]] = field(default_factory=dict)
    """The nodes that such a change affects, and for which no patch is known to be right."""
