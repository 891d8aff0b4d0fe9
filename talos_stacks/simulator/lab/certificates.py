"""The lab's CA, which is created at every start and trusted through SSL_CERT_FILE."""

import ssl
from pathlib import Path

from talos_stacks.machinery.pki import SERVER_AUTH
from talos_stacks.simulator.machine.pki import new_ca


def issue_server_certificate(folder: Path, *hosts: str) -> tuple[Path, Path]:
    """Create a CA and a server certificate for ``hosts``. Return the paths of the CA bundle and the certificate.

    The bundle has the lab's CA, followed by the system's CAs. The certificate file includes its key. The CA's key is
    never written.
    """
    ca = new_ca("talos-stacks lab")
    pair = ca.issue("image factory", [SERVER_AUTH], hosts=hosts)
    server = folder / "factory.pem"
    server.touch(mode=0o600)
    server.write_bytes(pair.key + pair.crt)
    bundle = folder / "ca.pem"
    bundle.write_bytes(ca.crt + _system_bundle())
    return bundle, server


def _system_bundle() -> bytes:
    file = ssl.get_default_verify_paths().cafile
    return Path(file).read_bytes() if file and Path(file).is_file() else b""
