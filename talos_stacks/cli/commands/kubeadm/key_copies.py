"""Find local copies of a kubeadm cluster's keys by their content. Only their paths are reported."""

import os
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

from talos_stacks.clients.talos import CredentialsError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.pem import convert_key, read_key

_KEYS: Mapping[str, str] = {
    "k8s": "the Kubernetes CA key",
    "k8s_aggregator": "the aggregator CA key",
    "etcd": "the etcd CA key",
    "k8s_service_account": "the service account key",
}
_SUFFIXES = (".key", ".conf")
"""The suffixes of kubeadm's files that contain keys."""


def find_key_copies(folders: Sequence[Path], bundle: Bundle) -> Iterator[tuple[Path, str]]:
    """Yield each file under the folders that has a key that the cluster still trusts, with a description.

    Hidden directories are skipped.
    """
    trusted = [(read_key(getattr(bundle, name).key).public_key(), label) for name, label in _KEYS.items()]
    for path in dict.fromkeys(file for folder in folders for file in _candidate_files(folder)):
        text = path.read_text(errors="replace", encoding="utf-8")
        try:
            key = None if path.suffix == ".conf" else read_key(convert_key(text)).public_key()
        except ValueError:  # some other kind of file
            continue
        if (
            description := next((label for public_key, label in trusted if public_key == key), "")
            if key
            else _describe_kubeconfig(text, bundle)
        ):
            yield path, description


def _candidate_files(folder: Path) -> Iterator[Path]:
    for root, folders, names in os.walk(folder):
        folders[:] = sorted(name for name in folders if not name.startswith("."))
        paths = (Path(root, name) for name in sorted(names) if name.endswith(_SUFFIXES))
        yield from (path for path in paths if path.is_file())  # excludes broken symlinks


def _describe_kubeconfig(text: str, bundle: Bundle) -> str:
    """Describe a kubeconfig if it is for this cluster and has not expired. Otherwise return an empty string."""
    try:
        identity = Identity.of(text)
        expiry = certificate_expiry(identity.crt.decode())
    except (CredentialsError, ValueError):
        return ""
    if identity.ca.strip() != bundle.k8s.crt.strip().encode() or expiry < datetime.now(UTC):
        return ""
    return f"a kubeconfig that gives access to the cluster until {expiry:%Y-%m-%d}"
