"""The named calls in the recordings, and which role makes which of them in each recorded state."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

from talos_stacks.clients.talos import ApplyMode, Client
from talos_stacks.clients.talos.machine_config import API_SERVER, KUBELET, STATIC_PODS, Component
from talos_stacks.clients.talos.models import WipeMode
from talos_stacks.lifecycle.health import clocks

ADMIN, OPERATOR, READER, ETCD_BACKUP = "os:admin", "os:operator", "os:reader", "os:etcd:backup"
ANONYMOUS = "none"
"""The role of a client without a certificate."""
UNKNOWN_MEMBER = 0x1234


@dataclass(frozen=True)
class Inputs:
    """The values that calls send."""

    configuration: str = field(repr=False)
    """The configuration that the machine runs, or the one for it if it is in maintenance mode."""
    installer: str
    """An installer image that the machine can pull, with a tag."""
    timeout: float = 10.0
    """The deadline of a call, in seconds."""
    during_snapshot: Callable[[], Awaitable[object]] | None = None
    """Runs once, after the first message of a snapshot."""


Call = Callable[[Client, Inputs], Awaitable[Any]]


def _with_machine_keys(configuration: str, **keys: object) -> str:
    documents = [document for document in yaml.safe_load_all(configuration) if document]
    machine = next(document for document in documents if "kind" not in document)["machine"]
    for key, value in keys.items():
        machine[key] = {**machine.get(key, {}), **value} if isinstance(value, dict) else value
    return yaml.safe_dump_all(documents, sort_keys=False)


def _dry_run(mode: ApplyMode = ApplyMode.AUTO, *, text: str | None = None, **machine_keys: object) -> Call:
    def call(client: Client, inputs: Inputs) -> Awaitable[Any]:
        sent = inputs.configuration if text is None else text
        sent = _with_machine_keys(sent, **machine_keys) if machine_keys else sent
        return client.apply(sent, mode=mode, dry_run=True, timeout=inputs.timeout)

    return call


def _component(component: Component) -> Call:
    return lambda client, _: client.component(component)


def _specs(namespace: str, kind: str) -> Call:
    async def call(client: Client, _: Inputs) -> dict[str, bytes]:
        return {name: resource.spec for name, resource in (await client.resources(namespace, kind)).items()}

    return call


def _pull_component(component: Component, image: str) -> Call:
    return lambda client, inputs: client.pull_component(component, image, timeout=inputs.timeout)


def _pull_missing(client: Client, inputs: Inputs) -> Awaitable[None]:
    return client.pull(f"{inputs.installer.rpartition(':')[0]}:v1.99.0", timeout=inputs.timeout)


async def _snapshot_size(client: Client, inputs: Inputs) -> int:
    size = 0
    async for chunk in client.etcd_snapshot(timeout=inputs.timeout):
        if inputs.during_snapshot and not size:
            await inputs.during_snapshot()
        size += len(chunk)
    return size


async def _junk() -> AsyncIterator[bytes]:
    yield b"not a snapshot"


_HARMLESS: Mapping[str, Call] = {
    "version": lambda client, _: client.version(),
    "hostname": lambda client, _: client.hostname(),
    "services": lambda client, _: client.services(),
    "disks": lambda client, _: client.disks(),
    "machine_status": lambda client, _: client.machine_status(),
    "time": lambda client, _: client.time_synchronised(),
    "config": lambda client, _: client.machine_configuration(),
    "configs": lambda client, _: client.machine_configurations(),
    "boot_id": lambda client, _: client.boot_id(),
    "clock": lambda client, _: clocks.node_time(client),
    "has_db": lambda client, _: client.has("/var/lib/etcd/member/snap/db"),
    "has_dir": lambda client, _: client.has("/var"),
    "schematic": lambda client, _: client.schematic(),
    **{component.name: _component(component) for component in (*STATIC_PODS, KUBELET)},
    "manifests": lambda client, _: client.manifests(),
    "kubeconfig": lambda client, _: client.kubeconfig(),
    "members": lambda client, _: client.etcd_members(),
    "members_local": lambda client, _: client.etcd_members(local=True),
    "etcd_status": lambda client, _: client.etcd_status(),
    "alarms": lambda client, _: client.etcd_alarms(),
    "snapshot": _snapshot_size,
    "remove_unknown": lambda client, _: client.remove_member(UNKNOWN_MEMBER),
    "dry_same": _dry_run(),
    "dry_label": _dry_run(nodeLabels={"a": "b"}),
    "dry_env": _dry_run(env={"A": "b"}),
    "dry_env_noreboot": _dry_run(ApplyMode.NO_REBOOT, env={"A": "b"}),
    "dry_env_staged": _dry_run(ApplyMode.STAGED, env={"A": "b"}),
    "dry_empty": _dry_run(text=""),
    "dry_junk": _dry_run(text="a: ["),
    "dry_unknown": _dry_run(nope=1),
    "dry_invalid": _dry_run(type="x"),
    "pull_missing": _pull_missing,
    "pull_kubelet_missing": _pull_component(KUBELET, "ghcr.io/siderolabs/kubelet:v1.34.99"),
    "pull_ok": lambda client, inputs: client.pull(inputs.installer, timeout=inputs.timeout),
    "install_nothing": lambda client, inputs: client.install("", timeout=inputs.timeout),
}
ETCD_SPECS: Mapping[str, Call] = {
    "etcd_service": _specs("etcd", "EtcdServiceSpecs.etcd.talos.dev"),
    "etcd_pki": _specs("etcd", "PKIStatuses.etcd.talos.dev"),
    "static_pod_secrets": _specs("controlplane", "SecretStatuses.kubernetes.talos.dev"),
}
"""The resources that show whether etcd and kube-apiserver run with their current settings and CAs."""
_SCSI_DISK = "/pci0000:00/0000:00:06.0/virtio3/host0/target0:0:0/0:0:0:0"
_METAL: Mapping[str, Call] = {
    "partitions": lambda client, _: client.partitions(),
    "extensions": lambda client, _: client.extensions(),
    "dry_disk_missing": _dry_run(install={"disk": "/dev/disk/by-path/pci-0000:00:09.0"}),
    "dry_disk_by_path": _dry_run(install={"disk": "/dev/disk/by-path/pci-0000:00:05.0"}),
    "dry_disk_partition": _dry_run(install={"disk": "/dev/sr0"}),
    "dry_selector_no_match": _dry_run(install={"diskSelector": {"serial": "NOPE"}}),
    "dry_selector_buspath": _dry_run(install={"diskSelector": {"busPath": _SCSI_DISK}}),
    "dry_selector_buspath_slash": _dry_run(install={"diskSelector": {"busPath": f"{_SCSI_DISK}/"}}),
    "dry_selector_two": _dry_run(install={"diskSelector": {"model": "QEMU*"}}),
    "dry_selector_cdrom": _dry_run(install={"diskSelector": {"model": "QEMU CD-ROM"}}),
    "pull_installer": _HARMLESS["pull_ok"],
    **dict.fromkeys(
        ("install_not_pulled", "install_fails"),
        lambda client, inputs: client.install(inputs.installer, timeout=inputs.timeout),
    ),
    "reset_unknown_user_disk": lambda client, _: client.reset(
        graceful=False, reboot=True, mode=WipeMode.USER_DISKS, user_disks=("/dev/nope",)
    ),
}
"""The calls that only the recordings in metal mode have. Their disks are those of the recorded machine."""
CALLS: Mapping[str, Call] = {
    **_HARMLESS,
    **ETCD_SPECS,
    "membership": lambda client, _: client.etcd_membership(),
    "apply": lambda client, inputs: client.apply(inputs.configuration, timeout=inputs.timeout),
    "bootstrap": lambda client, inputs: client.bootstrap(timeout=inputs.timeout),
    "bootstrap_recover": lambda client, inputs: client.bootstrap(recover=True, timeout=inputs.timeout),
    "defragment": lambda client, inputs: client.etcd_defragment(timeout=inputs.timeout),
    "disarm": lambda client, _: client.etcd_disarm(),
    "forfeit": lambda client, _: client.forfeit_leadership(),
    "pull_api_missing": _pull_component(API_SERVER, "registry.k8s.io/kube-apiserver:v1.34.99"),
    "reboot": lambda client, _: client.reboot(),
    "recover_junk": lambda client, inputs: client.etcd_recover(_junk(), timeout=inputs.timeout),
    "reset_bad_label": lambda client, _: client.reset(graceful=False, reboot=True, labels=("NOPE",)),
    **_METAL,
}

Plan = tuple[tuple[str, str], ...]
"""Pairs of a role and the name of a call, in the order in which the calls are made."""


def _as(role: str, *names: str) -> Plan:
    return tuple((role, name) for name in names)


PLANS: Mapping[str, Plan] = {
    # The last call configures the machine.
    "maintenance": (
        *_as(ANONYMOUS, *_HARMLESS, "bootstrap", "forfeit", "recover_junk", "reset_bad_label", "reboot"),
        (ADMIN, "version"),
        (ANONYMOUS, "apply"),
    ),
    # The last call leads to the next state, in which etcd has failed until the machine reboots.
    "controlplane-before-bootstrap": _as(
        ADMIN, *_HARMLESS, "membership", "etcd_service", "forfeit", "defragment", "bootstrap_recover"
    ),
    "controlplane-bootstrap-recover-without-snapshot": _as(ADMIN, "services", "machine_status", "has_db", "membership"),
    # Recorded on the leader of etcd, which the last call changes.
    "controlplane-healthy": (
        *((role, name) for role in (ADMIN, READER, OPERATOR, ANONYMOUS) for name in _HARMLESS),
        *_as(ETCD_BACKUP, "version", "services", "machine_status", "etcd_status", "members_local"),
        *_as(ETCD_BACKUP, "alarms", "snapshot"),
        *((role, "membership") for role in (ADMIN, READER, OPERATOR, ETCD_BACKUP)),
        *_as(ADMIN, *ETCD_SPECS),
        *_as(ADMIN, "bootstrap", "defragment", "disarm", "reset_bad_label", "pull_api_missing", "forfeit"),
    ),
    "worker-healthy": _as(
        ADMIN, *_HARMLESS, "membership", "bootstrap", "forfeit", "defragment", "disarm", "recover_junk"
    ),
    "controlplane-learner": _as(
        ADMIN, "services", "machine_status", "etcd_status", "members_local", "members", "alarms", "has_db", "membership"
    ),
    "controlplane-etcd-killed-during-snapshot": _as(ADMIN, "snapshot"),
    "controlplane-etcd-just-killed": _as(ADMIN, "services", "machine_status"),
    "controlplane-quorum-lost": (
        *_as(ADMIN, "services", "machine_status", "members", "members_local", "etcd_status", "alarms", "snapshot"),
        *_as(ADMIN, "remove_unknown", "forfeit", "has_db", "kubeconfig", "membership"),
    ),
}
