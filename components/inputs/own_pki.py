"""Read the kubeadm PKI that a program passes in: a folder, or the files as values of other resources."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from os.path import isdir
from pathlib import Path
from typing import Any

import pulumi

from talos_stacks.core import limits
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.migration.kubeadm.pki import FILES
from talos_stacks.migration.secrets_source import SecretsSource, pki_files, pki_source

from ..runtime.sdk_patches import run_blocking
from .project_folder import project_folder

PkiInput = str | Path | pulumi.Input[Mapping[str, pulumi.Input[str]]] | None
"""The path of a folder, or the PEM text of each file by its name there, such as ``etcd/ca.key``."""

# No finding shows the argument, which may be a key that was passed by mistake.
_finding = partial(Finding.at, ("MachineSecretsArgs", "from_pki"), NOTHING)
_UNREAD = SecretsSource(Path(), is_pki=True)
_MANUAL = "docs/how-to/existing-pki.md"


def read_pki(pki: PkiInput) -> SecretsSource:
    """Wait for the PKI, and validate it. The result has no secrets while a preview does not know a file."""
    if isinstance(pki, str | Path):
        return _read_folder(project_folder() / pki)
    value: Any = dict(pki) if isinstance(pki, Mapping) else pki  # Pulumi waits only for the values of a dict.
    output = pulumi.Output.from_input(value)
    if not run_blocking(output.is_known()):
        if not pulumi.runtime.is_dry_run():
            hint = "run an update that includes the resources that provide the files"
            return replace(_UNREAD, missing=(_finding("has unknown values, but a new cluster needs them", hint),))
        pulumi.log.info("the PKI is not known yet, so the update validates it and checks the endpoint")
        return _UNREAD
    files = run_blocking(output.future())
    if files is None:
        return _missing("has no files")
    if not isinstance(files, Mapping) or not files:
        return _unreadable("is not a mapping from file names to PEM texts")
    given = {name: files[name] for name in FILES if files.get(name) is not None}
    if others := [name for name, text in given.items() if not isinstance(text, str)]:
        return _unreadable(f"has no text for {', '.join(others)}")
    return pki_source(Path(), given, None, _finding)


def _read_folder(folder: Path) -> SecretsSource:
    if not isdir(folder):  # noqa: PTH112 - Path.is_dir raises an error that quotes a name that is too long
        return _missing("names no folder")
    try:
        return pki_source(folder, pki_files(folder), None, _finding)
    except OSError as error:
        return replace(
            _UNREAD, errors=(_finding(f"cannot read {error.filename}: {error.strerror}", limits.read_hint(error)),)
        )


def _missing(problem: str) -> SecretsSource:
    """The state has the keys after the first update, so the user may delete them."""
    finding = _finding(f"{problem}, but a new cluster needs the PKI", f"provide it for the first update ({_MANUAL})")
    return replace(_UNREAD, missing=(finding,))


def _unreadable(problem: str) -> SecretsSource:
    hint = f"pass strings; a StackReference returns {{}} for a secret of a stack with another passphrase ({_MANUAL})"
    return replace(_UNREAD, errors=(_finding(problem, hint),))
