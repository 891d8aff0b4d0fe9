"""One change of behavior that comes with a Talos minor version."""

from collections.abc import Callable
from dataclasses import dataclass

from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.documents import Document


@dataclass(frozen=True, kw_only=True)
class VersionChange:
    """A row of the table that the preview and the upgrade guide are made from."""

    id: str
    """The check id, with which a waiver accepts the change."""
    affects: str
    """The condition in words, for the guide."""
    applies: Callable[[FinalConfig], bool]
    """Whether the change affects a node whose config makes no choice. The config has placeholders for secrets."""
    in_cluster: Callable[[FinalConfig], bool] | None = None
    """A further condition for all nodes, which the config of a control plane node must meet."""
    effect: str
    breaks: bool = False
    """Whether an affected node is not upgraded until the user chooses. Any other change is a warning."""
    keeping_patches: tuple[str, ...] = ()
    """The patches with which an upgrade keeps the old behavior unasked. A node gets the first that Talos accepts.

    The old version must accept them too, because a node can fall back to it.
    """
    host_paths: tuple[str, ...] = ()
    """The change also affects the nodes of a cluster in which a pod mounts one of these folders, or a part of one."""
    needs_pod: bool = False
    """Whether it takes both ``applies`` and such a pod, instead of either."""
    patch: str = ""
    """The patch that keeps the old behavior, on one line. It is valid under the old and the new contract."""
    advice: str = ""
    """What to do if no patch keeps the old behavior."""
    volumes: Callable[[FinalConfig], list[Document]] | None = None
    """The affected volumes. Each gets a finding with its name for NAME. The patch is for those of the stack file."""
    conflicts: tuple[tuple[tuple[str, ...], str], ...] = ()
    """The v1alpha1 fields that Talos rejects beside the patch, each with the words that precede it in the hint."""
    before_boot: Callable[[Configuration, Configuration], Configuration] | None = None
    """Adds the user's choice from the desired config (second) to the config that the node has before its upgrade."""
