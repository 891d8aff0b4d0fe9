"""An etcd member of a Talos or kubeadm machine: its real process, how it joins, and its membership in the journal."""

import asyncio
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.machinery.pki import CLIENT_AUTH, SERVER_AUTH
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.environment import PoweredMachine
from talos_stacks.simulator.machine.etcd_client import CLIENT_PORT, PEER_PORT, EtcdClient, EtcdError
from talos_stacks.simulator.machine.pki import CertificateAuthority, CertKeyPair

_URL_EXISTS = "Peer URLs already exists"


def peer_url(address: str) -> str:
    return f"https://{format_host_port(address, PEER_PORT)}"


def client_url(address: str) -> str:
    return f"https://{format_host_port(address, CLIENT_PORT)}"


class EtcdProcess:
    """One etcd process. Its data directory survives reboots, and its PKI directory is deleted when it stops."""

    def __init__(self, program: Path, directory: Path) -> None:
        self._child = ChildProcess(program, directory / "etcd.log")
        self.data = directory / "etcd"
        self.pki = directory / "etcd-pki"

    @property
    def has_data(self) -> bool:
        return self.data.is_dir() and any(self.data.iterdir())

    @property
    def alive(self) -> bool:
        return self._child.alive

    def wipe(self) -> None:
        shutil.rmtree(self.data, ignore_errors=True)

    def write_certificates(
        self, authority: CertificateAuthority, name: str, address: str, accepted: bytes = b""
    ) -> CertKeyPair:
        """Write the certificates that Talos issues for etcd, and return the client certificate.

        ``accepted`` has all trusted CAs, if there are more than ``authority``.

        The peer client certificate has no IP SAN, because on loopback a connection can come from any of the addresses.
        """
        self.pki.mkdir(parents=True, mode=0o700, exist_ok=True)
        hosts = [name, "localhost", address, "127.0.0.1"]
        server = authority.issue(name, [SERVER_AUTH, CLIENT_AUTH], hosts=hosts)
        client = authority.issue("talos", [CLIENT_AUTH])
        for file, data in (
            ("ca.crt", accepted or authority.crt),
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
        await self._child.stall(fraction)

    async def wait(self) -> int:
        return await self._child.wait()

    async def stop(self) -> None:
        """Stop gracefully, so that a leader hands over, or kill after a grace period. Then delete the keys."""
        await self._child.stop()
        shutil.rmtree(self.pki, ignore_errors=True)

    async def kill(self) -> None:
        await self._child.kill()
        shutil.rmtree(self.pki, ignore_errors=True)


async def join(client: EtcdClient, name: str, url: str, on_removed: Callable[[int], None]) -> int:
    """Add a learner at ``url`` and return its ID. Raises EtcdError, for example if there already is a learner.

    A member with the same name is removed first, even a healthy one, and its ID is passed to ``on_removed``.
    """
    for member in await client.members():
        if member.name == name:
            await client.remove(member.id)
            on_removed(member.id)
    try:
        return await client.add_learner(url)
    except EtcdError as error:
        if _URL_EXISTS not in str(error):
            raise
        for member in await client.members():  # an earlier response may have been lost; never adopt another member
            if member.is_learner and not member.name and member.peer_urls == (url,):
                return member.id
        raise


async def initial_cluster(client: EtcdClient, name: str, learner: int) -> dict[str, str]:
    """Return the initial cluster arguments with which etcd starts as that learner."""
    members = await client.members()
    names = {member.id: member.name for member in members} | {learner: name}
    urls = [f"{names[member.id]}={url}" for member in members for url in member.peer_urls]
    return {"initial-cluster": ",".join(urls), "initial-cluster-state": "existing"}


class MembershipRecorder:
    """Records each change of a member's state once."""

    def __init__(self, host: PoweredMachine, authority: CertificateAuthority) -> None:
        """The member starts as down. ``authority`` is the etcd CA, which identifies the cluster."""
        self._host, self._members = host, host.simulation.members
        self._clusters = host.simulation.etcd_clusters
        self.cluster = self._clusters.get(authority.fingerprint, f"etcd-{authority.fingerprint[:16]}")
        self._up = self._healthy = False

    def accept(self, authorities: bytes) -> None:
        """Let each of these PEM CAs identify this cluster, which so keeps its name through a rotation."""
        for certificate in x509.load_pem_x509_certificates(authorities):
            authority = CertificateAuthority(certificate.public_bytes(Encoding.PEM))
            self._clusters.setdefault(authority.fingerprint, self.cluster)

    def set_member_id(self, member: int) -> None:
        self._host.member = member
        self._members[member] = self._host.name

    def record_up(self) -> None:
        if not self._up:
            self._up = True
            self._host.record(JournalEvent.ETCD_UP, cluster=self.cluster)

    def record_down(self, reason: str) -> None:
        if self._up:
            self._host.record(JournalEvent.ETCD_DOWN, cluster=self.cluster, why=reason)
        self._up = self._healthy = False

    def record_left(self, member: int) -> None:
        """Record that this or another member was removed. Only the first machine to notice records it."""
        if member in self._members:
            name = self._members.pop(member)
            self._host.record(JournalEvent.ETCD_LEFT, cluster=self.cluster, member=name, id=f"{member:016x}")

    async def check_health(self, client: EtcdClient) -> bool:
        """Return whether the member has quorum, and record the cluster ID and revision when it becomes healthy."""
        try:
            header = await client.header()
        except EtcdError:
            self._healthy = False
            return False
        if not self._healthy:
            self._healthy = True
            cluster_id, revision = f"{int(header['cluster_id']):016x}", int(header["revision"])
            self._host.record(JournalEvent.ETCD_HEALTHY, cluster=self.cluster, id=cluster_id, revision=revision)
        return True
