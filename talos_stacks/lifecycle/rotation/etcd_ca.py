"""Change the etcd CAs of the control planes, one node at a time and behind the quorum check.

etcd and kube-apiserver read the CAs that they trust only when they start. So Talos restarts both when that set changes,
whatever the other members do. Another issuing CA from the set restarts nothing, and only replaces the certificates.
Source: pkg/rotate/pki/etcd in Talos 1.15.0.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdPKIStatusSpec, SecretsStatusSpec
from talos_stacks.clients.talos.machine_config import API_SERVER
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health import vip
from talos_stacks.lifecycle.health.conditions import Condition, control_plane_checks
from talos_stacks.lifecycle.health.etcd import wait_for_quorum_check
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.lifecycle.health.quorum import MemberOperation, majority
from talos_stacks.lifecycle.health.static_pods import ETCD_CA_FINGERPRINT, DesiredPod
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.etcd_member import quorum_lock
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.apply import Change, ConfigUpdater
from talos_stacks.lifecycle.rotation.steps import CaKind, read_trust
from talos_stacks.machinery.pem import fingerprint


@dataclass(frozen=True, repr=False)
class EtcdRestart:
    """The gates around each change of a node's etcd CAs. Methods raise NotReady, TalosError and OperationError."""

    control_planes: Sequence[NodeRef]
    machines: ConfigUpdater
    wait_options: WaitOptions
    accept_quorum_loss: bool

    async def wait_until_can_begin(self) -> None:
        """Require of every control plane what its change will require. Even one that is leaving must be up."""
        for machine in self.control_planes:
            await self._wait_for_quorum(machine)
            await self.machines.apply_change(machine, _require_document, "")
        await self._wait_for_control_planes()

    async def change_all(self, change: Change, message: str, *, restarts: bool) -> None:
        """Change each control plane while all run with the CAs in their configs, whichever run has put those there."""
        await self.machines.detect_skipped(self.control_planes)
        await self._wait_for_control_planes()
        for machine in self.machines.running(self.control_planes):
            if await self.machines.needs_change(machine, change):
                async with quorum_lock(machine, self.machines.newest_credentials, self.wait_options):
                    if restarts:
                        await self._prepare_restart(machine)
                    await self.machines.apply_change(machine, change, message)
                    await self._wait_for_control_planes()

    async def _prepare_restart(self, machine: NodeRef) -> None:
        """A lost control plane is replaced or removed only after the rotation, so the others cannot wait for it."""
        running = self.machines.running(self.control_planes)
        lost = [peer.name for peer in self.control_planes if peer not in running]
        if not lost:
            await self._wait_for_quorum(machine)
        elif len(running) - 1 < majority(len(self.control_planes)):
            message = f"without {join_names(lost)}, etcd has no quorum while this member restarts"
            self.wait_options.report(progress.warning(machine, message))
        if peers := [peer for peer in running if peer != machine]:
            await vip.hand_off(self.machines.newest, machine, self.wait_options, peers)

    async def _wait_for_quorum(self, machine: NodeRef) -> None:
        await wait_for_quorum_check(
            MemberOperation.GOES_DOWN,
            machine,
            self.control_planes,
            self.machines.newest_credentials,
            wait_options=self.wait_options,
            accept_loss=self.accept_quorum_loss,
        )

    async def _wait_for_control_planes(self) -> None:
        """Talos must have rendered the CAs first. The health conditions then require the restarts with those."""
        healthy = control_plane_checks(self.machines.running(self.control_planes))
        checks = [(machine, (_CAS_RENDERED, *conditions)) for machine, conditions in healthy]
        await wait(checks, self.machines.newest_credentials, wait_options=self.wait_options)


def _require_document(text: str) -> str:
    read_trust(text, CaKind.ETCD)
    return text


async def _has_rendered_cas(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
    client = await client_pool.client(machine)
    trust = read_trust(await client.machine_configuration(), CaKind.ETCD)
    trusted, issuing = fingerprint([trust.ca, *trust.accepted]), fingerprint([trust.ca])
    hint = f"see `talosctl -n {machine.address} service etcd` and `talosctl -n {machine.address} dmesg`"
    files = EtcdPKIStatusSpec.FromString(await _spec(client, "etcd", "PKIStatuses.etcd.talos.dev"))
    if (files.ca_fingerprint, files.issuing_ca_fingerprint) != (trusted, issuing):
        return Unmet("Talos has not written etcd's certificates", hint)
    secrets = SecretsStatusSpec.FromString(await _spec(client, "controlplane", "SecretStatuses.kubernetes.talos.dev"))
    if (secrets.etcd_ca_fingerprint, secrets.etcd_issuing_ca_fingerprint) != (trusted, issuing):
        return Unmet(f"Talos has not written the etcd certificates of {API_SERVER.name}", hint)
    pod = (await client.resources("k8s", "StaticPods.kubernetes.talos.dev")).get(API_SERVER.name)
    if pod is None or DesiredPod.of(pod).versions.get(ETCD_CA_FINGERPRINT) != trusted:
        return Unmet(f"Talos has not rendered the static pod of {API_SERVER.name}", hint)
    return None


async def _spec(client: Client, namespace: str, kind: str) -> bytes:
    """Return the spec of a type's only resource, or an empty one."""
    return next((resource.spec for resource in (await client.resources(namespace, kind)).values()), b"")


_CAS_RENDERED = Condition("Talos to give etcd and kube-apiserver the configured etcd CAs", _has_rendered_cas)
