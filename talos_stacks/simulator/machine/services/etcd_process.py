"""The real etcd as a child process: its certificates, its arguments, its end."""

import asyncio
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path

from talos_stacks.clients.talos.address_map import written
from talos_stacks.machinery.pki import CLIENT, SERVER
from talos_stacks.simulator.machine.child import Child
from talos_stacks.simulator.machine.pki import Authority, Pair
from talos_stacks.simulator.machine.services.etcd_client import CLIENT_PORT, PEER_PORT


def peer_url(address: str) -> str:
    """Where other members reach this one."""
    return f"https://{written(address, PEER_PORT)}"


def client_url(address: str) -> str:
    """Where clients reach this member."""
    return f"https://{written(address, CLIENT_PORT)}"


class EtcdProcess:
    """One etcd child. Owns its data directory (survives reboots) and its PKI directory (gone when it stops)."""

    def __init__(self, program: Path, directory: Path) -> None:
        """Remember where; nothing is made yet."""
        self._child = Child(program, directory / "etcd.log")
        self.data = directory / "etcd"
        self.pki = directory / "etcd-pki"

    @property
    def has_data(self) -> bool:
        """Whether a member was made here before."""
        return self.data.is_dir() and any(self.data.iterdir())

    @property
    def alive(self) -> bool:
        """Whether the child runs."""
        return self._child.alive

    def wipe(self) -> None:
        """Lose the data directory."""
        shutil.rmtree(self.data, ignore_errors=True)

    def write_certificates(self, authority: Authority, name: str, address: str) -> Pair:
        """Write the certificates Talos makes for etcd; returns the one of its own client.

        The certificate shown to other members has no address in it: on a loopback every caller may have any of them.
        """
        shutil.rmtree(self.pki, ignore_errors=True)
        self.pki.mkdir(parents=True, mode=0o700)
        hosts = [name, "localhost", address, "127.0.0.1"]
        server = authority.issue(name, [SERVER, CLIENT], hosts=hosts)
        client = authority.issue("talos", [CLIENT])
        for file, data in (
            ("ca.crt", authority.crt),
            *(("server.crt", server.crt), ("server.key", server.key)),
            *(("client.crt", client.crt), ("client.key", client.key)),
        ):
            (self.pki / file).touch(mode=0o600)
            (self.pki / file).write_bytes(data)
        return client

    async def restore(self, program: Path, snapshot: Path, name: str, address: str, *, unchecked: bool) -> str:
        """Make the data directory of a new cluster from a snapshot; returns why not, empty when it is there.

        ``unchecked`` takes a file without the hash at its end: a database that was copied.
        """
        self.wipe()
        options = {"name": name, "data-dir": str(self.data), "initial-advertise-peer-urls": peer_url(address)}
        options |= {"initial-cluster": f"{name}={peer_url(address)}", "skip-hash-check": str(unchecked).lower()}
        process = await asyncio.create_subprocess_exec(
            *(str(program), "snapshot", "restore", str(snapshot)),
            *(f"--{key}={value}" for key, value in options.items()),
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.PIPE,
        )
        _, said = await process.communicate()
        if process.returncode == 0:
            return ""
        self.wipe()
        return (said.decode(errors="replace").strip().splitlines() or ["etcdutl failed"])[-1]

    async def start(self, name: str, address: str, initial: Mapping[str, str]) -> None:
        """Start the child; ``initial`` are its arguments for a new or joined cluster, empty with data."""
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
            "unsafe-no-fsync": "true",  # a laptop's disk is slow, and the data need not outlive the laptop's crash
            "log-level": "warn",
            **initial,
        }
        await self._child.start(options.items())

    async def stall(self, share: Callable[[], float]) -> None:
        """Let the child stand still for this part of every second, until cancelled."""
        await self._child.stall(share)

    async def wait(self) -> int:
        """Wait for the child to end by itself; returns its exit code."""
        return await self._child.wait()

    async def stop(self) -> None:
        """End it politely (the leader hands over), rudely after a while; its keys go too."""
        await self._child.stop()
        shutil.rmtree(self.pki, ignore_errors=True)

    async def kill(self) -> None:
        """End it as a lost power supply does."""
        await self._child.kill()
        shutil.rmtree(self.pki, ignore_errors=True)
