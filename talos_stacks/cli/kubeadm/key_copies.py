"""Copies of a kubeadm cluster's keys on this side: known by what they open, and told by their paths alone."""

import os
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

from talos_stacks.clients.talos import CredentialsError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.identity import end_of
from talos_stacks.machinery.pem import converted_key, read_key

_KEYS: Mapping[str, str] = {
    "k8s": "the key of the CA of Kubernetes",
    "k8s_aggregator": "the key of the CA of the aggregator",
    "etcd": "the key of the CA of etcd",
    "k8s_service_account": "the key of service accounts",
}
_ENDINGS = (".key", ".conf")
"""Of kubeadm's files that have keys."""


def copies(folders: Sequence[Path], bundle: Bundle) -> Iterator[tuple[Path, str]]:
    """Yield each file below the folders with a key that the cluster still knows, and what that is.

    Folders whose names begin with a dot are left out.
    """
    known = [(read_key(getattr(bundle, name).key).public_key(), what) for name, what in _KEYS.items()]
    for path in dict.fromkeys(each for folder in folders for each in _files(folder)):
        text = path.read_text(errors="replace")
        try:
            key = None if path.suffix == ".conf" else read_key(converted_key(text)).public_key()
        except ValueError:  # one of something else
            continue
        if said := next((what for each, what in known if each == key), "") if key else _client(text, bundle):
            yield path, said


def _files(folder: Path) -> Iterator[Path]:
    for root, folders, names in os.walk(folder):
        folders[:] = sorted(name for name in folders if not name.startswith("."))
        paths = (Path(root, name) for name in sorted(names) if name.endswith(_ENDINGS))
        yield from (path for path in paths if path.is_file())  # and no link to nowhere


def _client(text: str, bundle: Bundle) -> str:
    """Say what a kubeconfig is, where it is one of this cluster whose certificate has not ended."""
    try:
        identity = Identity.of(text)
        end = end_of(identity.crt.decode())
    except (CredentialsError, ValueError):
        return ""
    if identity.ca.strip() != bundle.k8s.crt.strip().encode() or end < datetime.now(UTC):
        return ""
    return f"a kubeconfig that opens the cluster until {end:%Y-%m-%d}"
