"""Find the secrets of a stack that anyone who reads its repository would get."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from talos_stacks.core.secrets.formats import PRIVATE_KEY_MARKERS, SWITCHES, is_secret_key, private_keys
from talos_stacks.findings import NOTHING, Finding, Location
from talos_stacks.machineconfig.checks.waivers import KEY_IN_GIT, PLAINTEXT_SECRET
from talos_stacks.project import PROJECT
from talos_stacks.project.git_ignore import FileToCommit, committed_content, files_git_would_commit, is_in_repository
from talos_stacks.topology.plaintext_secrets import has_plaintext_secret
from talos_stacks.topology.stackfile import PARTS
from talos_stacks.topology.stackfile.syntax import is_encrypted


def plaintext_secrets(stack: str, config: Mapping[str, Any], names: Iterable[str]) -> dict[str, Finding]:
    """Return the findings, by key, about these secrets and about any other value with the name or the form of one."""
    texts = (key for key, value in config.items() if isinstance(value, str) and value.lower() not in SWITCHES)
    others = (key for key, value in config.items() if key not in PARTS and has_plaintext_secret(value))
    findings = {}
    for name in sorted({*names, *filter(is_secret_key, texts), *others}):
        if name in config and not is_encrypted(config[name]):
            hint = (
                f"encrypt it with `talos-stacks pulumi config set --secret {name} --stack {stack}`, and rotate it if"
                " it was committed"
            )
            path = (name if ":" in name else f"{PROJECT}:{name}",)
            finding = Finding.at(path, NOTHING, f"has the secret {name} in plaintext", hint)
            findings[name] = replace(finding, check=PLAINTEXT_SECRET)
    return findings


@dataclass(frozen=True)
class KeysInGit:
    """The private keys that Git would commit, anywhere in a project's repository. It is searched once."""

    project: Path

    @property
    def findings(self) -> list[Finding]:
        """One finding for each file, whose path is the finding's value."""
        files = {file.name: file for file, _ in self._found}
        return [_describe(file) for file in files.values()]

    def is_committed(self, finding: Finding, revision: str) -> bool:
        """Return whether a revision has all keys of a finding's file already. Without a repository, it may have."""
        if not is_in_repository(self.project):
            return True
        committed = _keys_in(committed_content(self.project, finding.value, revision))
        return all(keys <= committed for file, keys in self._found if file.name == finding.value)

    @cached_property
    def _found(self) -> list[tuple[FileToCommit, set[str]]]:
        files = files_git_would_commit(self.project, PRIVATE_KEY_MARKERS)
        return [(file, keys) for file in files if (keys := _keys_in(file.content))]


def _keys_in(content: bytes) -> set[str]:
    return private_keys(content.decode(errors="replace"))


def _describe(file: FileToCommit) -> Finding:
    hint = "add it to .gitignore, or move it out of the repository"
    if file.is_tracked:
        hint = "run `git rm --cached` on it, add it to .gitignore, and rotate the key if it was pushed"
    message = f"has a private key, and Git does not ignore {Path(file.name).name}"
    return Finding(Location(file.name), message, hint, value=file.name, check=KEY_IN_GIT)
