"""The files of a stack that is imported. What may be a secret is in none of them."""

import re
from collections.abc import Mapping
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import MAIN, Documents
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.migration import yaml_writer as writing
from talos_stacks.migration.talos.derive_patches import Difference
from talos_stacks.migration.yaml_writer import Secret, block

_ABOVE = ("machine", "cluster")


class Secrets:
    """Gives names to values that must not be in a file."""

    def __init__(self) -> None:
        """Begin without any."""
        self.values: dict[str, str] = {}

    def hidden(self, title: str, path: Path, value: Any) -> Any:
        """Return a value with what may be a secret in it replaced by what asks for it."""
        if isinstance(value, dict):
            return {key: self.hidden(title, (*path, key), each) for key, each in value.items()}
        if isinstance(value, list):
            return [self.hidden(title, (*path, index), each) for index, each in enumerate(value)]
        if isinstance(value, str) and value and looks_secret(path, value):
            return Secret(self._named(title, path, value))
        return value

    def _named(self, title: str, path: Path, value: str) -> str:
        places = [] if title == MAIN else [title]
        places += [str(each) for each in path if each not in _ABOVE]
        words = re.findall(r"[A-Za-z0-9]+", " ".join(places))
        name = words[0][:1].lower() + words[0][1:] + "".join(word[:1].upper() + word[1:] for word in words[1:])
        names = (name, *(f"{name}{number}" for number in range(2, len(self.values) + 3)))
        free: str = next(each for each in names if self.values.get(each, value) == value)
        self.values[free] = value
        return free


def patch_files(level: str, cluster: str, found: Difference, secrets: Secrets) -> dict[str, str]:
    """Return the patches of a level by their paths in a checkout: first what goes, then what comes."""
    sides = {"70-{}-without": found.removed, "71-{}-imported": found.added}
    return {
        f"patches/{level}/{name.format(cluster)}.yaml.j2": _patch(cluster, documents, secrets)
        for name, documents in sides.items()
        if documents
    }


def _patch(cluster: str, documents: Documents, secrets: Secrets) -> str:
    lines = [f'{{% if cluster.name == "{cluster}" %}}']
    for index, (title, values) in enumerate(documents.items()):
        lines += ["---"] if index else []
        lines += block(secrets.hidden(title, (), values))
    return "\n".join([*lines, "{% endif %}"]) + "\n"


def stack_file(cluster: Mapping[str, Any]) -> str:
    """Return a stack file."""
    known = {key: value for key, value in cluster.items() if value not in ([], None)}
    return writing.stack_file([f"{cluster['name']}: a cluster that ran before this file was there."], known)
