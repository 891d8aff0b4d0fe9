"""The nodes that an imported patch applies to: those of its folder that meet the condition in its first line."""

import json
import re
from dataclasses import dataclass

ALL = "all"
CLEARED, NODE_ENTRIES, ROLE_ENTRIES = "cleared", "node", "role"
"""The stages that precede the shared patches of all/. As parts of file names, they apply alphabetically."""
_TERM = (
    r"""(?:not )?node\.is_controlplane|node\.custom_links|"\w+" in node\.data|node\.name (?:not )?in \[[\w", -]+\]"""
)
_NODE_TERMS = rf"(?: and (?:{_TERM}|\((?:{_TERM}) or (?:{_TERM})\)))*"


@dataclass(frozen=True)
class Scope:
    """A folder of patches/, and what limits a patch to some of its nodes."""

    folder: str
    needs_custom_links: bool = False
    data_keys: tuple[str, ...] = ()
    """The keys that a node must have in its ``data``."""
    names: tuple[str, ...] = ()
    """The only nodes that get the patch, apart from those of ``whole_type``."""
    whole_type: str = ""
    excluded: tuple[str, ...] = ()
    """The nodes that do not get the patch, because they have a value of their own."""
    stage: str = ""

    @property
    def is_whole_folder(self) -> bool:
        """Whether every node of the folder gets the patch."""
        return self == Scope(self.folder)

    @property
    def label(self) -> str:
        """What distinguishes a file's name from that of another scope with the same topic."""
        if self.names:
            return self.names[0]
        return f"except-{self.excluded[0]}" if self.excluded else self.whole_type or "more"

    def condition(self, cluster: str) -> str:
        """Return the first line of a patch, which also keeps other stacks from using it."""
        terms = [f'cluster.name == "{cluster}"']
        if self.needs_custom_links:
            terms.append("node.custom_links")
        terms += [f'"{key}" in node.data' for key in self.data_keys]
        named = f"node.name in {json.dumps(self.names)}"
        if self.whole_type:
            negation = "not " if self.whole_type == "worker" else ""
            of_type = f"{negation}node.is_controlplane"
            terms.append(f"({of_type} or {named})" if self.names else of_type)
        elif self.names:
            terms.append(named)
        if self.excluded:
            terms.append(f"node.name not in {json.dumps(self.excluded)}")
        return f"{{% if {' and '.join(terms)} %}}"


def is_scope_condition(cluster: str, line: str) -> bool:
    """Return whether a line of a template is a condition as ``Scope`` writes it."""
    return bool(re.fullmatch(rf'\{{% if cluster\.name == "{cluster}"{_NODE_TERMS} %\}}', line))
