"""Recognize the Talos files in a project's folder, and name those that an import does not use."""

import os
import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Any, Literal

from talos_stacks.core.secrets.formats import BOOTSTRAP_TOKEN
from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.paths import title_of
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.schematic import FactoryInstaller
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1
from talos_stacks.machinery.values import get
from talos_stacks.migration.sources.secrets import documents_in, is_encrypted
from talos_stacks.migration.talos import Machine, SourcePatch, images_in
from talos_stacks.migration.talos.images import image_with_id

FileKind = Literal["config", "patch", "schematic", "credentials", ""]
_NAME = re.compile(r"\.(ya?ml|json|patch|j2|tm?pl|tftpl)\b|^talosconfig")
_SECTION = re.compile(r"""(?:^|\A\{\s*)"?(?:machine|cluster)"?:|\bpath"?: *["']?/(?:machine|cluster)\b""", re.MULTILINE)
_KIND = re.compile(r"""\bkind"?: *["']?(\w+)""")
_FULL_CONFIG = re.compile(r"^machine:.*^\s+token:", re.MULTILINE | re.DOTALL)
_REAL_TOKEN = re.compile(rf"""\btoken"?: *["']?{BOOTSTRAP_TOKEN.pattern}""")
_NOT_USED = {
    "config": ("is the config of no node", "pass its nodes with --control-plane or --worker, if it has any"),
    "patch": ("has settings that no node's config has", "if the nodes have them, use `import cluster`"),
    "schematic": ("is the schematic of no node's installer", "if the nodes run it, use `import cluster`"),
    "credentials": ("has credentials", "the stack takes its secrets from the machine configs"),
}
"""What a file of each kind is if the import does not use it, and a hint."""


def files_in(folder: Path) -> Iterator[tuple[Path, str]]:
    """Yield the readable files below a folder that may be YAML, each with its text. Hidden folders are left out."""
    for parent, folders, files in os.walk(folder):
        folders[:] = sorted(name for name in folders if not name.startswith("."))
        for path in (Path(parent, name) for name in sorted(files) if _NAME.search(name)):
            if os.access(path, os.R_OK) and path.is_file():
                yield path, path.read_text(encoding="utf-8-sig", errors="replace")


def kind_of_file(text: str) -> FileKind:
    """Return what a file is to Talos, even if it is a template or invalid, or an empty string."""
    if re.search(r"^(trustdinfo|context):", text, re.MULTILINE):
        return "credentials"
    if re.search(r"^(customization|overlay):", text, re.MULTILINE):
        return "schematic"
    if not (_SECTION.search(text) or any(kind in DOCUMENTS for kind in _KIND.findall(text))):
        return ""
    documents = [values for values in documents_in(text) if values]
    if not documents:
        return "config" if _FULL_CONFIG.search(text) else "patch"
    if any(get(values, "machine", "token") for values in documents):
        return "config"
    return "patch" if any(map(_is_patch, documents)) else ""


def _is_patch(values: Any) -> bool:
    if isinstance(values, list):
        return all(get(operation, "op") for operation in values)
    if not isinstance(values, dict):
        return False
    return str(values.get("kind")) in DOCUMENTS or values.keys() <= {*V1ALPHA1.by_name, "sops"}


def patches_in(folder: Path) -> Iterator[SourcePatch]:
    """Yield the files below a folder that lend their names and comments."""
    for path, text in files_in(folder):
        if _is_handwritten(text):
            yield SourcePatch(path.name, text)


def unread_patches(folder: Path, configs: Path) -> Iterator[Finding]:
    """Yield a warning for each config or patch that lends nothing. Those below ``configs`` have their own."""
    for path, text in files_in(folder):
        if path.resolve().is_relative_to(configs.resolve()) or kind_of_file(text) not in ("config", "patch"):
            continue
        if is_encrypted(text):
            reason = "it is encrypted"
        elif not _is_handwritten(text):
            reason = "it is a generated config"
        elif not SourcePatch(path.name, text).documents:
            reason = "it is no strategic merge patch in YAML, even without its template syntax"
        else:
            continue
        hint = "the settings come from the configs; copy the comments that you need"
        yield Finding(Location(str(path)), f"lends no name and no comments, because {reason}", hint)


def _is_handwritten(text: str) -> bool:
    """Return whether a file is a patch, or the template of a whole config, which has references for its secrets.

    A generated config has only the comments that talosctl wrote.
    """
    kind = "" if is_encrypted(text) else kind_of_file(text)
    return kind == "patch" or (kind == "config" and not _REAL_TOKEN.search(text))


def unused_files(folder: Path, machines: Sequence[Machine], used: Collection[Path]) -> Iterator[Finding]:
    """Yield a warning for each Talos file below a folder that is not in ``used``, and that no config contains."""
    read = {path.resolve() for path in used}
    configs = [parse_documents(machine.configuration.text) for machine in machines]
    schematics = {one.schematic_id for machine in machines if (one := FactoryInstaller.parse(machine.image))}
    for path, text in files_in(folder):
        if path.resolve() in read or not (kind := kind_of_file(text)):
            continue
        documents = [values for values in documents_in(text) if values]
        problem, hint = _NOT_USED[kind]
        if kind == "schematic":
            if any(image_with_id(image, one) is not None for image in images_in(documents) for one in schematics):
                continue
        elif kind != "credentials":
            if is_encrypted(text) or not documents or not all(isinstance(values, dict) for values in documents):
                problem, hint = "cannot be compared with the configs", "verify that they have its settings"
            elif any(all(_has(config.get(title_of(one), MISSING), one) for one in documents) for config in configs):
                continue
        yield Finding(Location(str(path)), f"is not imported: it {problem}", hint)


def _has(actual: Any, patch: Any) -> bool:
    """Return whether a value of a config already has everything that a patch sets or deletes."""
    if isinstance(patch, dict):
        if "$patch" in patch:
            return actual is MISSING or not actual
        entries = actual if isinstance(actual, dict) else {}
        return all(_has(entries.get(key, MISSING), value) for key, value in patch.items())
    if isinstance(patch, list):
        items = actual if isinstance(actual, list) else []
        return all(_has_item(items, wanted) for wanted in patch)
    return not patch if actual is MISSING else str(actual).lower() == str(patch).lower()


def _has_item(items: list[Any], wanted: Any) -> bool:
    if get(wanted, "$patch"):
        return not _has_item(items, {key: value for key, value in wanted.items() if key != "$patch"})
    return any(_has(item, wanted) for item in items)
