"""Find the values that a deployed config gains only because Talos has corrected its merge.

Talos used to drop a CEL expression or a byte size if a later patch had the same document without it, and to ignore a
percentage for a ``maxSize`` in bytes. Nobody has changed a file when these values appear, so the preview explains them.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.final_config import FinalConfig, with_samples
from talos_stacks.machineconfig.paths import Documents
from talos_stacks.machinery.contract import generator_release
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document
from talos_stacks.machinery.fields import set_field
from talos_stacks.machinery.merge import merge
from talos_stacks.machinery.patches import read_patch
from talos_stacks.machinery.releases.talos_features import keeps_omitted_values
from talos_stacks.machinery.structure import Scalar, Struct
from talos_stacks.machinery.values import get

_FAULTY_RELEASE = (1, keeps_omitted_values.minor, keeps_omitted_values.patch - 1)
"""The newest release whose merge has both faults."""


@dataclass(frozen=True)
class RestoredValues:
    """The values that one document of a node gains."""

    title: str
    deployed: Mapping[Path, Any]
    """The deployed value at the path of each, or None if it was dropped."""
    last_file: str
    """The last patch that has the document."""

    @property
    def keeping_values(self) -> str:
        """What the document in ``last_file`` needs in order to give the deployed values, on one line."""
        patch: dict[str, Any] = {}
        for path, value in self.deployed.items():
            set_field(patch, tuple(map(str, path)), value or {"$patch": "delete"})
        return json.dumps(patch)


def find_restored_values(final: FinalConfig, deployed: Documents) -> Iterator[RestoredValues]:
    """Yield the values that differ from the deployed ones, although the faulty merge still gives the deployed ones."""
    changed = {title for title, values in final.documents.items() if deployed.get(title, values) != values}
    for title, parts in _patch_documents(final).items() if changed else ():
        if title not in changed or len(parts) == 1:
            continue
        faulty: dict[str, Any] = {}
        for _, document in parts:
            merge(document.struct, faulty, document.values, _FAULTY_RELEASE)
        last_file, last = parts[-1]
        restored = {}
        for path in _affected_paths(last.struct):
            old, new = get(deployed[title], *path), get(final.documents[title], *path)
            if new and new != old and old == get(faulty, *path):
                restored[path] = old
        if restored:
            yield RestoredValues(title, restored, last_file)


def _patch_documents(final: FinalConfig) -> dict[str, list[tuple[str, Document]]]:
    """Return the files and the documents that are merged into each document of the config, in their order."""
    release = generator_release(final.topology.versions.contract, str(final.talos))
    parts = defaultdict(list)
    for patch in with_samples(final.patches):
        for step in read_patch(patch.text, release, lenient=final.lenient).steps:
            if isinstance(step, Document) and step.kind != V1ALPHA1_KIND:
                parts[step.title].append((patch.file, step))
    return parts


def _affected_paths(struct: Struct) -> Iterator[Path]:
    for name, field in struct.at(_FAULTY_RELEASE).items():
        if isinstance(field.type, Struct):
            yield from ((name, *path) for path in _affected_paths(field.type))
        elif isinstance(field.type, Scalar) and (field.type.kind.always_overwritten or field.type.name == "size"):
            yield (name,)
