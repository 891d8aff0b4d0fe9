"""Render the stack file and patches of an imported cluster. Possible secrets are replaced by references."""

import re
from collections.abc import Mapping
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, Documents
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.migration import yaml_writer
from talos_stacks.migration.talos.derive_patches import Difference
from talos_stacks.migration.yaml_writer import SecretReference, block

_TOP_LEVEL_KEYS = ("machine", "cluster")


class SecretCollector:
    """Collects the values that must not be written to a file, and names each one."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}

    def extract(self, title: str, path: Path, value: Any) -> Any:
        """Return a copy with each possible secret replaced by a reference to a stack secret."""
        if isinstance(value, dict):
            return {key: self.extract(title, (*path, key), item) for key, item in value.items()}
        if isinstance(value, list):
            return [self.extract(title, (*path, index), item) for index, item in enumerate(value)]
        if isinstance(value, str) and value and looks_secret(path, value):
            return SecretReference(self._register(title, path, value))
        return value

    def _register(self, title: str, path: Path, value: str) -> str:
        parts = [] if title == MAIN else [title]
        parts += [str(key) for key in path if key not in _TOP_LEVEL_KEYS]
        words = re.findall(r"[A-Za-z0-9]+", " ".join(parts))
        name = words[0][:1].lower() + words[0][1:] + "".join(word[:1].upper() + word[1:] for word in words[1:])
        names = (name, *(f"{name}{number}" for number in range(2, len(self.values) + 3)))
        free: str = next(candidate for candidate in names if self.values.get(candidate, value) == value)
        self.values[free] = value
        return free


def patch_files(level: str, cluster: str, difference: Difference, secrets: SecretCollector) -> dict[str, str]:
    """Return the patches of one level by project path. Deletions sort before additions."""
    sides = {"70-{}-without": difference.removed, "71-{}-imported": difference.added}
    return {
        f"patches/{level}/{name.format(cluster)}.yaml.j2": _patch(cluster, documents, secrets)
        for name, documents in sides.items()
        if documents
    }


def _patch(cluster: str, documents: Documents, secrets: SecretCollector) -> str:
    lines = [f'{{% if cluster.name == "{cluster}" %}}']
    for index, (title, values) in enumerate(documents.items()):
        lines += ["---"] if index else []
        lines += block(secrets.extract(title, (), values))
    return "\n".join([*lines, "{% endif %}"]) + "\n"


def stack_file(cluster: Mapping[str, Any]) -> str:
    """Return the text of the stack file."""
    known = {key: value for key, value in cluster.items() if value not in ([], None)}
    return yaml_writer.stack_file(
        [f"{cluster['name']}: an existing cluster, imported by `talos-stacks import`."], known
    )
