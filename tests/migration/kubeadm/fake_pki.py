"""Generate the PKI directory of a fake kubeadm cluster."""

import io
import tarfile
from collections.abc import Mapping
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from talos_stacks.machinery.pem import read_key, write_key
from talos_stacks.migration.kubeadm.pki import CAS
from tests.machinery.samples import make_ca

TOKEN = "abcdef.0123456789abcdef"


def public(key: str) -> str:
    """Return the public key of a private key, in the format of kubeadm's sa.pub."""
    return read_key(key).public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


def pki() -> dict[str, str]:
    """Return new CAs and keys, by file name."""
    files: dict[str, str] = {}
    for name in CAS.values():
        pair = make_ca(rsa.generate_private_key(65537, 2048))
        files |= {f"{name}.crt": pair.crt, f"{name}.key": pair.key}
    signer = write_key(rsa.generate_private_key(65537, 2048))
    return {**files, "sa.key": signer, "sa.pub": public(signer)}


def write(files: Mapping[str, str], folder: Path) -> None:
    """Write files into a directory."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def packed(files: Mapping[str, str]) -> bytes:
    """Return the files as a tar.gz archive."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text.encode())
            archive.addfile(member, io.BytesIO(text.encode()))
    return buffer.getvalue()
