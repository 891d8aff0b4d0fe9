"""The fields of a patch that a contract replaces, but that only their author can convert. Covers Talos 1.10 to 1.14."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path, format_path, join_names
from talos_stacks.machineconfig.contracts.conversion import Move, is_unique_selector
from talos_stacks.machineconfig.link_settings import INTERFACES
from talos_stacks.machineconfig.model import PATCH
from talos_stacks.machineconfig.paths import all_at, leaves
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machinery.base import base_documents
from talos_stacks.machinery.checks.cross_document import conflicting_fields
from talos_stacks.machinery.moved_fields import MOVED_FIELDS, MOVED_FLAGS
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import get

_REPLACEMENTS = {row.path: row.manual for row in MOVED_FIELDS if row.manual}
WIPE = ("machine", "install", "wipe")
_ALIAS = "a selector with busPath or permanentAddr: a LinkAliasConfig names only one link"


@dataclass(frozen=True)
class ManualStep:
    """A field that stays as it is, and what replaces it."""

    path: Path
    replacement: str
    is_required: bool = True
    """Whether the contract rejects the field. Otherwise it is only deprecated."""

    def __str__(self) -> str:
        """Return the field and its replacement, without any value."""
        return f"{format_path(self.path)} is replaced by {self.replacement}"


def is_rejected(path: Path, contract: Contract) -> bool:
    """Return whether a v1alpha1 field cannot stay beside the documents that a contract generates."""
    return bool(_replacing_kinds(path, contract))


def _replacing_kinds(path: Path, contract: Contract) -> list[str]:
    """Return the kinds of the documents that take the place of a field, each once."""
    kinds = [kind for field, kind in _rejected_fields(contract) if is_within(path, field)]
    return list(dict.fromkeys(kinds))


@cache
def _rejected_fields(contract: Contract) -> tuple[tuple[Path, str], ...]:
    """Return each field that the contract rejects, with the kind of the document that replaces it."""
    documents = base_documents("controlplane", "any", "https://any", "", placeholder_bundle(), contract)
    fields = [(field, document.kind) for document in documents for field in conflicting_fields(document.kind)]
    if uses_documents(contract):
        fields += [(row.path, row.kind) for row in MOVED_FIELDS if row.rule and row.kind]
    return tuple(fields)


def manual_steps(
    values: Mapping[str, Any], moves: list[Move], contract: Contract, *, has_proxy: bool = True
) -> list[ManualStep]:
    """Return the fields of a patch that ``moves`` leave or that they would not keep in effect."""
    if not uses_documents(contract):
        return []
    steps = [*_lossy_fields(values, has_proxy=has_proxy)]
    for path, value in leaves(values):
        is_moved = any(is_within(path, move.source) for move in moves)
        if is_moved or PATCH in path or value in (None, {}, []):
            continue
        kinds = _replacing_kinds(path, contract)
        known_field = next((field for field in _REPLACEMENTS if is_within(path, field)), None)
        if known_field:
            steps.append(ManualStep(known_field, _REPLACEMENTS[known_field], is_required=bool(kinds)))
        elif kinds:
            steps.append(ManualStep(path[:3], f"a key in a {join_names(kinds, conjunction='or')}"))
    return list(dict.fromkeys(steps))


def _lossy_fields(values: Mapping[str, Any], *, has_proxy: bool) -> Iterator[ManualStep]:
    """Yield the fields that would lose their effect in a conversion."""
    yield from _moved_flags(values, "apiServer")
    if has_proxy:
        yield from _moved_flags(values, "proxy")
    if get(values, *WIPE) is True:  # a patch that sets it also resets the selector
        yield ManualStep(WIPE, _REPLACEMENTS[WIPE])
    link_selectors = all_at(values, *INTERFACES, "*", "deviceSelector")
    bond_selectors = all_at(values, *INTERFACES, "*", "bond", "deviceSelectors", "*")
    for path, selector in (*link_selectors, *bond_selectors):
        if not is_unique_selector(selector):
            yield ManualStep(path, _ALIAS)


def _moved_flags(values: Mapping[str, Any], component: str) -> Iterator[ManualStep]:
    """Yield the ``extraArgs`` of a component that something else replaces."""
    for path, _ in all_at(values, "cluster", component, "extraArgs", "*"):
        flag = str(path[-1])
        replacements = [text for prefix, text in MOVED_FLAGS[component].items() if flag.startswith(prefix)]
        if replacements and flag != PATCH:
            yield ManualStep(path, replacements[0])
