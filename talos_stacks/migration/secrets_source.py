"""What a stack imports its machine secrets from: read, checked, and said without a word of what is in it."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from talos_stacks.findings import Finding
from talos_stacks.machinery.importing import Imported, RefusedSecrets, import_secrets_yaml, refusal
from talos_stacks.machinery.secrets import encoded, write_secrets_yaml
from talos_stacks.migration.kubeadm import pki
from talos_stacks.topology import Topology

STORED = "machineSecrets"
"""The secret of a stack that holds a whole secrets.yaml; `secrets.importFrom` names it like a file."""
TOKEN = "bootstrapToken"  # noqa: S105 - a key
"""The secret of a stack that a kubeadm PKI directory needs beside it."""


@dataclass(frozen=True)
class SecretsSource:
    """What is known of what `secrets.importFrom` names: a secrets.yaml, a kubeadm PKI directory or STORED."""

    path: Path
    faults: tuple[Finding, ...] = ()
    """Why it cannot be imported."""
    warnings: tuple[Finding, ...] = ()
    missing: tuple[Finding, ...] = ()
    """What is not there: a new cluster needs it, and one that has its secrets does not."""
    authorities: frozenset[str] = frozenset()
    """The certificates of the CAs in it, of Talos and of Kubernetes, as a machine configuration has them."""
    text: str = field(default="", repr=False)
    """The secrets as the provider reads them; empty where the file at ``path`` is read as it is."""


def secrets_source(topology: Topology, folder: Path, secrets: Mapping[str, str | None]) -> SecretsSource | None:
    """Return what a stack file in ``folder`` imports, None where it imports nothing.

    ``secrets`` are those of the stack by key; None is one that is there and cannot be read without its passphrase.
    """
    given = topology.secrets.import_from
    if given is None:
        return None
    path, said = folder / given, partial(Finding.at, ("secrets", "importFrom"), given)
    missing: tuple[Finding, ...] = ()
    try:
        missing = tuple(said(*each) for each in _missing(given, path, secrets))
        imported = _imported(given, path, secrets)
    except RefusedSecrets as error:
        return SecretsSource(path, tuple(said(each.message, each.cure) for each in error.findings), missing=missing)
    except UnicodeDecodeError:
        return SecretsSource(path, (said("is not UTF-8 text", "make it with `talosctl gen secrets`"),))
    except OSError as error:
        inside = "" if error.filename in (None, str(path)) else f"{Path(error.filename).name} "
        return SecretsSource(path, (said(f"{inside}cannot be read: {error.strerror}", "make it readable"),))
    if imported is None:
        return SecretsSource(path, missing=missing)
    warnings = tuple(said(each.message, each.cure) for each in imported.warnings)
    serves_as_it_is = given != STORED and path.is_file() and not imported.is_converted
    text = "" if missing or serves_as_it_is else write_secrets_yaml(imported.bundle)
    # A kubeadm PKI has no CA of Talos: another one is made at each reading.
    authorities = [imported.bundle.k8s, *([] if path.is_dir() else [imported.bundle.os])]
    return SecretsSource(path, (), warnings, missing, frozenset(encoded(each.crt) for each in authorities), text)


def pki_files(folder: Path) -> dict[str, str]:
    """Return the texts of a kubeadm PKI directory by name, as far as they are there; raises OSError."""
    # What stands around the PEM text may be in any encoding.
    found = {name: folder / name for name in pki.FILES}
    return {name: path.read_text(errors="surrogateescape") for name, path in found.items() if path.is_file()}


def _missing(given: str, path: Path, secrets: Mapping[str, str | None]) -> Iterator[tuple[str, str]]:
    if given == STORED:
        if STORED not in secrets:
            message = "is no secret of this stack, and a new cluster needs it"
            yield message, "make it with `talos-stacks kubeadm import` before the first `pulumi up`"
    elif not path.exists():
        yield "is missing, and a new cluster needs it", "bring it before the first `pulumi up`"
    elif path.is_dir() and TOKEN not in secrets:
        message = f"is a kubeadm PKI, and a new cluster needs a bootstrap token beside it, the secret {TOKEN}"
        yield message, f"set it with `pulumi config set --secret {TOKEN}`"


def _imported(given: str, path: Path, secrets: Mapping[str, str | None]) -> Imported | None:
    """Return what is there and can be read."""
    if given == STORED:
        stored = secrets.get(STORED)
        return None if stored is None else import_secrets_yaml(stored)
    if path.is_dir():
        return pki.import_pki(pki_files(path), secrets.get(TOKEN))
    if not path.exists():
        return None
    if not path.is_file():  # a pipe would wait for a writer, and give what it has to the first reader only
        raise RefusedSecrets([refusal("", "is not a regular file", "write it into one")])
    return import_secrets_yaml(path.read_text(encoding="utf-8-sig"))
