"""Direct etcd calls for ``Rehearsal.call`` and ``Rehearsal.monitor``. Each takes the PEM text of a client identity."""

import base64
from pathlib import Path
from typing import Any, TypedDict

from talos_stacks.simulator.machine.etcd_client import EtcdClient, to_base64
from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.pki import CertKeyPair, client_context
from tests.e2e.support.runner import is_stopped, signal_ready
from tests.simulator.machine.etcd_load import fill_database

CANARIES_BEFORE_READY = 100
_PER_MACHINE_KINDS = ("minions", "csinodes", "leases/kube-node-lease", "masterleases")
"""Objects that are deleted with the machine that they name."""
_PER_PROCESS_PREFIXES = ("/registry/pods/", "/registry/leases/kube-system/apiserver-")
"""Every pod is evicted, and the identity lease of an API server can expire after it stops."""


class EtcdIdentity(TypedDict):
    ca: str
    crt: str
    key: str


def _read_identity(ca: Path, pair: Path) -> EtcdIdentity:
    crt, key = (pair.with_suffix(suffix).read_text() for suffix in (".crt", ".key"))
    return EtcdIdentity(ca=ca.read_text(), crt=crt, key=key)


def kubeadm_identity(lab_folder: Path) -> EtcdIdentity:
    """Return the identity of the API servers of a lab's kubeadm cluster. It stays valid after the migration."""
    pki = lab_folder / "kubeadm/pki"
    return _read_identity(pki / "etcd/ca.crt", pki / "apiserver-etcd-client")


def talos_identity(lab_folder: Path) -> EtcdIdentity:
    """Return the identity of any of a lab's Talos control planes. They share one CA."""
    pki = next((lab_folder / "machines").glob("*/etcd-pki"))
    return _read_identity(pki / "ca.crt", pki / "client")


def _connect(identity: EtcdIdentity, address: str) -> EtcdClient:
    pair = CertKeyPair(identity["crt"].encode(), identity["key"].encode())
    return EtcdClient([address], Client(client_context(identity["ca"].encode(), pair)))


async def inventory(identity: EtcdIdentity, address: str, old_machines: list[str]) -> dict[str, Any]:
    """Return the cluster ID, the revision and the Kubernetes keys of one member.

    ``transient`` lists the keys that may disappear with ``old_machines``, which are names and addresses.
    ``unencrypted`` lists the Secrets that are stored in plaintext.
    """
    request = {"key": to_base64("/registry/"), "range_end": to_base64("/registry0")}
    response = await _connect(identity, address).call("/v3/kv/range", request)
    values = {base64.b64decode(item["key"]).decode(): base64.b64decode(item["value"]) for item in response["kvs"]}

    def keys_of(*kinds: str) -> list[str]:
        return [key for key in values for kind in kinds if key.startswith(f"/registry/{kind}/")]

    return {
        "cluster": response["header"]["cluster_id"],
        "revision": int(response["header"]["revision"]),
        "keys": [*values],
        "transient": [
            *(key for key in keys_of(*_PER_MACHINE_KINDS) if any(old.encode() in values[key] for old in old_machines)),
            *(key for key in values if key.startswith(_PER_PROCESS_PREFIXES)),
        ],
        "unencrypted": [key for key in keys_of("secrets") if not values[key].startswith(b"k8s:enc:secretbox:")],
    }


async def write_canaries(identity: EtcdIdentity, address: str) -> dict[str, int]:
    """Write consecutively numbered keys until the test stops this monitor."""
    member, count = _connect(identity, address), 0
    while not is_stopped():
        key = f"canary/{count:06}"
        await member.put(key, key.encode() * 50)
        count += 1
        if count == CANARIES_BEFORE_READY:
            signal_ready()
    return {"written": count}


async def read_canaries(identity: EtcdIdentity, address: str) -> list[int]:
    """Return the numbers of the keys that ``write_canaries`` wrote. Fails if a value is damaged."""
    values = await _connect(identity, address).range("canary/")
    assert all(value == key.encode() * 50 for key, value in values.items())
    return [int(key.removeprefix("canary/")) for key in values]


async def fill(identity: EtcdIdentity, address: str) -> None:
    """Write until etcd raises NOSPACE."""
    await fill_database(_connect(identity, address))


async def write(identity: EtcdIdentity, address: str) -> None:
    """Write one value. Fails if etcd rejects it."""
    await _connect(identity, address).put("written", b"yes")


async def raise_alarm(identity: EtcdIdentity, address: str, kind: str) -> None:
    """Raise an alarm for the member at an address."""
    member = _connect(identity, address)
    owner = (await member.header())["member_id"]
    await member.call("/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": kind, "memberID": owner})
