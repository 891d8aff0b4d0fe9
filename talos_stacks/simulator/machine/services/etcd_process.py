"""The real etcd as a child process, with its certificates and arguments."""

import asyncio
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.machinery.pki import CLIENT_AUTH, SERVER_AUTH
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.etcd_client import CLIENT_PORT, PEER_PORT
from talos_stacks.simulator.machine.pki import CertificateAuthority, CertKeyPair


def peer_url(address: str) -> str:
    """Return the peer URL of the member at an address."""
    return f"https://{format_host_port(address, PEER_PORT)}"


def client_url(address: str) -> str:
    """Return the client URL of the member at an address."""
    return f"https://{format_host_port(address, CLIENT_PORT)}"


class EtcdProcess:
    """One etcd process. Its data directory survives reboots, and its PKI directory is deleted when it stops."""

    def __init__(self, program: Path, directory: Path) -> None:
        self._child = ChildProcess(program, directory / "etcd.log")
        self.data = directory / "etcd"
        self.pki = directory / "etcd-pki"

    @property
    def has_data(self) -> bool:
        """Whether the data directory holds a member."""
        return self.data.is_dir() and any(self.data.iterdir())

    @property
    def alive(self) -> bool:
        """Whether the process is running."""
        return self._child.alive

    def wipe(self) -> None:
        """Delete the data directory."""
        shutil.rmtree(self.data, ignore_errors=True)

    def write_certificates(self, authority: CertificateAuthority, name: str, address: str) -> CertKeyPair:
        """Write the certificates that Talos issues for etcd, and return the client certificate.

        The peer client certificate has no IP SAN, because on loopback a connection can come from any of the addresses.
        """
        shutil.rmtree(self.pki, ignore_errors=True)
        self.pki.mkdir(parents=True, mode=0o700)
        hosts = [name, "localhost", address, "127.0.0.1"]
        server = authority.issue(name, [SERVER_AUTH, CLIENT_AUTH], hosts=hosts)
        client = authority.issue("talos", [CLIENT_AUTH])
        for file, data in (
            ("ca.crt", authority.crt),
            *(("server.crt", server.crt), ("server.key", server.key)),
            *(("client.crt", client.crt), ("client.key", client.key)),
        ):
            (self.pki / file).touch(mode=0o600)
            (self.pki / file).write_bytes(data)
        return client

    async def restore(self, program: Path, snapshot: Path, name: str, address: str, *, skip_hash_check: bool) -> str:
        """Restore a snapshot into the data directory of a new cluster. Return the error, or an empty string.

        ``skip_hash_check`` accepts a file without the trailing hash, such as a copied database.
        """
        self.wipe()
        options = {"name": name, "data-dir": str(self.data), "initial-advertise-peer-urls": peer_url(address)}
        options |= {"initial-cluster": f"{name}={peer_url(address)}", "skip-hash-check": str(skip_hash_check).lower()}
        process = await asyncio.create_subprocess_exec(
            *(str(program), "snapshot", "restore", str(snapshot)),
            *(f"--{key}={value}" for key, value in options.items()),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.PIPE,
        )
        _, stderr = await process.communicate()
        if process.returncode == 0:
            return ""
        self.wipe()
        return (stderr.decode(errors="replace").strip().splitlines() or ["etcdutl failed"])[-1]

    async def start(self, name: str, address: str, initial: Mapping[str, str]) -> None:
        """Start etcd. ``initial`` has further arguments, such as those for a new or joined cluster."""
        self.data.mkdir(parents=True, mode=0o700, exist_ok=True)
        options = {
            "name": name,
            "data-dir": str(self.data),
            "listen-peer-urls": peer_url(address),
            "initial-advertise-peer-urls": peer_url(address),
            "listen-client-urls": client_url(address),
            "advertise-client-urls": client_url(address),
            "client-cert-auth": "true",
            "peer-client-cert-auth": "true",
            "cert-file": str(self.pki / "server.crt"),
            "key-file": str(self.pki / "server.key"),
            "trusted-ca-file": str(self.pki / "ca.crt"),
            "peer-cert-file": str(self.pki / "server.crt"),
            "peer-key-file": str(self.pki / "server.key"),
            "peer-client-cert-file": str(self.pki / "client.crt"),
            "peer-client-key-file": str(self.pki / "client.key"),
            "peer-trusted-ca-file": str(self.pki / "ca.crt"),
            "unsafe-no-fsync": "true",  # a laptop's disk is slow, and the data need not survive a crash of the host
            "log-level": "warn",
            **initial,
        }
        await self._child.start(options.items())

    async def stall(self, fraction: Callable[[], float]) -> None:
        """Pause the process for a fraction of every second, until canceled."""
        await self._child.stall(fraction)

    async def wait(self) -> int:
        """Wait for the process to exit, and return its exit code."""
        return await self._child.wait()

    async def stop(self) -> None:
        """Stop gracefully, so that a leader hands over, or kill after a grace period. Then delete the keys."""
        await self._child.stop()
        shutil.rmtree(self.pki, ignore_errors=True)

    async def kill(self) -> None:
        """Kill the process, as in a power loss, and delete the keys."""
        await self._child.kill()
        shutil.rmtree(self.pki, ignore_errors=True)
