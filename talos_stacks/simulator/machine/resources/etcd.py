"""The resources about etcd: its settings, its membership and its certificates."""

import json
from collections.abc import Callable, Iterator
from ipaddress import ip_address

from google.protobuf.message import Message

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.pulls import etcd_image
from talos_stacks.simulator.machine.resources import base
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType
from talos_stacks.simulator.machine.services.etcd_spec import ServiceSpec
from talos_stacks.simulator.machine.services.managed_etcd import ManagedEtcd


def _member(session: ResourceContext) -> Iterator[Item]:
    if session.etcd and session.etcd.member:
        member = f"{session.etcd.member:016x}"
        yield Item("local", base.message((1, member)), json.dumps({"memberID": member}))


def _spec(session: ResourceContext) -> Iterator[Item]:
    if session.settings.is_control_plane:
        spec = specs.EtcdSpecSpec(image=etcd_image(session))
        if releases.minor(session.entry.version) >= releases.MANAGED_ETCD:
            desired = ServiceSpec.of(session)
            spec.listen_peer_addresses.extend(specs.NetIP(ip=ip_address(ip).packed) for ip in desired.listen_addresses)
            for name, value in desired.extra_flags:
                spec.extra_args[name].values.append(value)
        yield Item("etcd", spec.SerializeToString(deterministic=True), json.dumps({"image": spec.image}))


def _membership(session: ResourceContext) -> Iterator[Item]:
    if session.configured and session.settings.is_control_plane:
        status = specs.EtcdMembershipStatusSpec()
        if isinstance(session.etcd, ManagedEtcd) and session.cri:
            status = session.etcd.membership
        yield Item.of("etcd", status, phase=specs.EtcdMembershipStatusSpec.Phase.Name(status.phase).lower())


def _secrets_status(session: ResourceContext) -> Iterator[Item]:
    """The API server reads etcd's own files in the lab."""
    if isinstance(session.etcd, ManagedEtcd) and (pki := session.etcd.pki_status):
        spec = specs.SecretsStatusSpec(
            ready=True, etcd_ca_fingerprint=pki.ca_fingerprint, etcd_issuing_ca_fingerprint=pki.issuing_ca_fingerprint
        )
        yield Item.of("static-pods", spec)


def _managed(name: str, read: Callable[[ManagedEtcd], Message | None]) -> ResourceType:
    def items(session: ResourceContext) -> Iterator[Item]:
        if isinstance(session.etcd, ManagedEtcd) and (spec := read(session.etcd)):
            yield Item.of("etcd", spec)

    return ResourceType(f"{name}.etcd.talos.dev", "etcd", (), items, since=releases.MANAGED_ETCD)


ETCD = (
    ResourceType("EtcdMembers.etcd.talos.dev", "etcd", (), _member, columns=(("Member ID", "{.memberID}"),)),
    ResourceType("EtcdSpecs.etcd.talos.dev", "etcd", (), _spec),
    ResourceType("EtcdMembershipStatuses.etcd.talos.dev", "etcd", (), _membership, since=releases.MANAGED_ETCD),
    _managed("EtcdServiceSpecs", lambda etcd: etcd.service_spec),
    _managed("PKIStatuses", lambda etcd: etcd.pki_status),
    ResourceType(
        "SecretStatuses.kubernetes.talos.dev", "controlplane", (), _secrets_status, since=releases.MANAGED_ETCD
    ),
)
