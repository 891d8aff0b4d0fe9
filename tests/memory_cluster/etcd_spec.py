"""What Talos 1.15 derives for etcd from a config, and the resources in which it reports that."""

import base64
from dataclasses import dataclass
from functools import cache

import yaml

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.models import Stage
from talos_stacks.machinery.pem import fingerprint
from talos_stacks.machinery.values import get

_IMAGE = "registry.k8s.io/etcd:v3.7.5"


@dataclass(frozen=True)
class EtcdSettings:
    """The settings whose change restarts etcd, and the CA that issues its certificates."""

    image: str
    flags: tuple[tuple[str, str], ...]
    listens_everywhere: bool
    accepted_cas: str
    issuing_ca: str

    def restarts_for(self, other):
        return vars(self) | {"issuing_ca": ""} != vars(other) | {"issuing_ca": ""}

    def listen_address(self, machine):
        return "0.0.0.0" if self.listens_everywhere else machine.address


@cache
def settings_in(config):
    documents = [item for item in yaml.load_all(config, yaml.CSafeLoader) if isinstance(item, dict)]
    by_kind = {document.get("kind"): document for document in documents}
    fields = get(by_kind.get(None), "cluster", "etcd") or {}
    member = by_kind.get("EtcdMemberConfig", fields)
    issuing = (
        get(by_kind, "EtcdCAConfig", "issuingCA", "cert") or base64.b64decode(get(fields, "ca", "crt") or "").decode()
    )
    return EtcdSettings(
        image=member.get("image") or _IMAGE,
        flags=tuple(sorted((name, str(value)) for name, value in (member.get("extraArgs") or {}).items())),
        listens_everywhere=not (member.get("listenSubnets") or member.get("advertisedSubnets")),
        accepted_cas=fingerprint([issuing, *(get(by_kind, "EtcdCAConfig", "acceptedCAs") or ())]),
        issuing_ca=fingerprint([issuing]),
    )


def etcd_specs(machine):
    if not machine.manages_etcd:
        return {"etcd": specs.EtcdSpecSpec(image=machine.image_of("etcd"))}
    settings = settings_in(machine.active_config)
    address = bytes(map(int, settings.listen_address(machine).split(".")))
    flags = {name: {"values": [value]} for name, value in settings.flags}
    return {"etcd": specs.EtcdSpecSpec(image=settings.image, listen_peer_addresses=[{"ip": address}], extra_args=flags)}


def service_specs(machine):
    if not machine.member:
        return {}
    settings = settings_in(machine.etcd_config or machine.active_config)
    flags = [("name", machine.hostname), ("listen-peer-urls", f"https://{settings.listen_address(machine)}:2380")]
    arguments = sorted(f"--{name}={value}" for name, value in (*flags, *settings.flags))
    return {
        "etcd": specs.EtcdServiceSpecSpec(image=settings.image, args=arguments, ca_fingerprint=settings.accepted_cas)
    }


def pki_statuses(machine):
    settings = settings_in(machine.active_config)
    fingerprints = {"ca_fingerprint": settings.accepted_cas, "issuing_ca_fingerprint": settings.issuing_ca}
    return {"etcd": specs.EtcdPKIStatusSpec(ready=True, **fingerprints)}


def secret_statuses(machine):
    settings = settings_in(machine.active_config)
    fingerprints = {"etcd_ca_fingerprint": settings.accepted_cas, "etcd_issuing_ca_fingerprint": settings.issuing_ca}
    return {"static-pods": specs.SecretsStatusSpec(ready=True, **fingerprints)}


def membership_statuses(machine):
    status = specs.EtcdMembershipStatusSpec
    if not machine.is_control_plane:
        return {}
    if machine.etcd_state is None or (machine.stage is Stage.BOOTING and not machine.member):
        return {"etcd": status(phase="PREPARING")}
    if machine.member is None:
        errors = [machine.recovery_error, "error getting etcd member list: context deadline exceeded"]
        learner = f"{machine.interrupted_learner:016x}" if machine.interrupted_learner else ""
        return {"etcd": status(phase="JOINING", member_id=learner, error="; ".join(filter(None, errors)))}
    phase = "LEARNER" if machine.member.is_learner else "MEMBER"
    return {"etcd": status(phase=phase, member_id=f"{machine.member.id:016x}")}
