"""The lab's own certificate authority: made at every start, trusted through SSL_CERT_FILE, gone with the lab."""

import ssl
from pathlib import Path

from talos_stacks.machinery.pki import SERVER
from talos_stacks.simulator.machine.pki import new_authority


def issue(folder: Path, *hosts: str) -> tuple[Path, Path]:
    """Make a CA and a server certificate for ``hosts``; return (bundle to trust, certificate with its key).

    The bundle holds the lab's CA before what this machine trusts anyway. The CA's key is never written.
    """
    authority = new_authority("talos-stacks lab")
    pair = authority.issue("image factory", [SERVER], hosts=hosts)
    server = folder / "factory.pem"
    server.touch(mode=0o600)
    server.write_bytes(pair.key + pair.crt)
    bundle = folder / "ca.pem"
    bundle.write_bytes(authority.crt + _system_bundle())
    return bundle, server


def _system_bundle() -> bytes:
    file = ssl.get_default_verify_paths().cafile
    return Path(file).read_bytes() if file and Path(file).is_file() else b""
