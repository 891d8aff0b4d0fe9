"""Find the secrets of a stack that anyone who reads its repository would get."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from talos_stacks.core.secrets.formats import SWITCHES, has_private_key, is_secret_key
from talos_stacks.findings import NOTHING, Finding, Location
from talos_stacks.machineconfig.checks.waivers import KEY_IN_GIT, PLAINTEXT_SECRET
from talos_stacks.project import PROJECT
from talos_stacks.project.git_ignore import files_git_would_commit
from talos_stacks.topology.stackfile.syntax import is_encrypted

_LARGEST_KEY_FILE = 1 << 20


def plaintext_secrets(stack: str, config: Mapping[str, Any], names: Iterable[str]) -> dict[str, Finding]:
    """Return the findings, by key, about these secrets and about any other text that is named like a secret."""
    texts = (key for key, value in config.items() if isinstance(value, str) and value.lower() not in SWITCHES)
    findings = {}
    for name in sorted({*names, *filter(is_secret_key, texts)}):
        if name in config and not is_encrypted(config[name]):
            hint = (
                f"encrypt it with `talos-stacks pulumi config set --secret {name} --stack {stack}`, and rotate it if"
                " it was committed"
            )
            path = (name if ":" in name else f"{PROJECT}:{name}",)
            finding = Finding.at(path, NOTHING, f"has the secret {name} in plaintext", hint)
            findings[name] = replace(finding, check=PLAINTEXT_SECRET)
    return findings


def keys_in_git(project: Path, imported: str | None) -> Iterator[Finding]:
    """Report the private keys that Git would commit: those that a stack imports, and those near the project's top.

    Patches have a check of their own.
    """
    for name, is_tracked in files_git_would_commit(project, project / imported if imported else None):
        with suppress(OSError):  # such as a deleted file or a broken link
            path = project / name
            is_small = path.is_file() and path.stat().st_size <= _LARGEST_KEY_FILE
            if is_small and has_private_key(path.read_text(encoding="utf-8", errors="replace")):
                hint = "add it to .gitignore, or move it out of the project"
                if is_tracked:
                    hint = "run `git rm --cached` on it, add it to .gitignore, and rotate the key if it was pushed"
                message = f"has a private key, and Git does not ignore {path.name}"
                yield Finding(Location(name), message, hint, value=name, check=KEY_IN_GIT)
