"""Generate new CAs and bootstrap tokens, and edit a machine config for each step of their rotation. Makes no calls.

Each edit starts from what the config already has, so repeating a step changes nothing.
"""

import base64
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from enum import Enum
from typing import Any

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from talos_stacks.clients.talos.machine_config import FastLoader, documents_in, entry
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.rotation.spec import ETCD_DOCUMENT, existing_secrets
from talos_stacks.machinery.clients import issue_identity
from talos_stacks.machinery.pki import (
    CLIENT_LIFETIME,
    client_certificate,
    generate_etcd_ca,
    generate_kubernetes_ca,
    generate_talos_ca,
    new_token,
)
from talos_stacks.machinery.secrets import KeyPair
from talos_stacks.state.resource import CA_KINDS, CLIENT_CA_KINDS, ETCD, KINDS, TOKEN

Pairs = tuple[KeyPair, ...]
"""The CAs of one kind, oldest first."""


@dataclass(frozen=True)
class CaHistory:
    """Every CA of a cluster, from the original one to the target one."""

    talos: Pairs
    kubernetes: Pairs
    etcd: Pairs = ()
    """Empty unless it is to be rotated."""

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> CaHistory:
        return cls(*(tuple(KeyPair(**pair) for pair in values.get(f"{kind}Pairs", ())) for kind in CA_KINDS))


def generate_secrets(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the outputs: the existing secrets, one more for each new rotation, and a client of each newest CA."""
    outputs = existing_secrets(state, inputs)
    for kind in CA_KINDS:
        pairs = outputs[f"{kind}Pairs"]
        current = KeyPair(**pairs[-1])
        new = [_generate_ca(kind, inputs["contract"], current) for _ in range(len(pairs), inputs[kind] + 1)]
        outputs[f"{kind}Pairs"] = [*pairs, *map(asdict, new)]
        if new and kind in CLIENT_CA_KINDS:
            outputs[f"{kind}Client"] = asdict(_client(kind, new[-1]))
    outputs["tokens"] = [*outputs["tokens"], *(new_token() for _ in range(len(outputs["tokens"]), inputs[TOKEN] + 1))]
    return outputs


def _generate_ca(kind: str, contract: str, current: KeyPair) -> KeyPair:
    now = datetime.now(UTC)
    if kind == "talos":
        return generate_talos_ca(now, contract, current)
    return generate_etcd_ca(now, contract) if kind == ETCD else generate_kubernetes_ca(now, contract)


def _client(kind: str, authority: KeyPair) -> KeyPair:
    if kind == "talos":
        return issue_identity(authority, "os:admin", CLIENT_LIFETIME).pair
    return client_certificate(authority, "system:masters", "admin")


_TEXT, _MAP, _LIST = "tag:yaml.org,2002:str", "tag:yaml.org,2002:map", "tag:yaml.org,2002:seq"
_KUBERNETES_DOCUMENT = "KubeAPIServerCAConfig"


class RotationStep(Enum):
    """A step of a CA rotation. The values are progress messages."""

    ACCEPT = "trusts the new {} in addition to the old one"
    ISSUE = "uses the new {} and still trusts the old one"
    DROP = "trusts only the new {}"


class CaKind(Enum):
    """Which CA to rotate. The value is its name in the stack file."""

    TALOS = "talos"
    KUBERNETES = "kubernetes"
    ETCD = "etcd"


@dataclass(frozen=True)
class Trust:
    """A machine config's issuing CA and the additional CAs that it accepts, as PEM."""

    ca: str
    accepted: tuple[str, ...]


def read_trust(text: str, kind: CaKind) -> Trust:
    """Return the CAs of one kind in a machine config. Raises OperationError if it has no place for them."""
    return _ca_settings(documents_in(text, FastLoader), kind).read()


def apply_step(step: RotationStep, text: str, kind: CaKind, pairs: Sequence[KeyPair]) -> str:
    """Return the machine config after a step, or the same text if the step is already done.

    ``pairs`` has every CA that the cluster has had, the new one last. Raises OperationError if the node has another CA.
    """
    current, new = read_trust(text, kind), pairs[-1]
    if current.ca not in [pair.crt.strip() for pair in pairs]:
        raise OperationError(
            f"its {KINDS[kind.value]} never belonged to this stack; check that the node is part of this cluster"
        )
    target = _trust_after(step, current, new.crt.strip(), {pair.crt.strip() for pair in pairs[:-1]})
    if target == current:
        return text
    documents = documents_in(text)
    _ca_settings(documents, kind).write(target, new.key if target.ca != current.ca else None)
    return _dump(documents)


def with_token(token: str, text: str) -> str:
    """Return the machine config with this bootstrap token, or the same text if it already has it."""
    documents = documents_in(text)
    cluster = entry(_main(documents), "cluster")
    if not isinstance(cluster, MappingNode):
        raise OperationError("its machine config has no cluster section")
    if _value(cluster, "token") == token:
        return text
    _set(cluster, "token", ScalarNode(_TEXT, token))
    return _dump(documents)


def _trust_after(step: RotationStep, current: Trust, new: str, old: set[str]) -> Trust:
    ca, accepted = current.ca, list(current.accepted)
    if step is RotationStep.ACCEPT and ca != new:
        accepted.append(new)
    elif step is RotationStep.ISSUE and ca != new:
        accepted = [*(crt for crt in accepted if crt != new), ca]
        ca = new
    elif step is RotationStep.DROP:
        accepted = [crt for crt in accepted if crt not in old]
    return Trust(ca, tuple(dict.fromkeys(accepted)))


def _ca_settings(documents: Sequence[MappingNode], ca_kind: CaKind) -> _Fields | _Document:
    """Locate a CA's settings: in the v1alpha1 document, or with a newer contract in a separate document."""
    is_worker = _value(entry(_main(documents), "machine"), "type") == "worker"
    by_kind = {_value(document, "kind"): document for document in documents}
    if ca_kind is CaKind.ETCD:
        if ETCD_DOCUMENT not in by_kind:
            raise OperationError(f"its machine config has no {ETCD_DOCUMENT}, so etcd cannot trust a second CA")
        return _Document(by_kind[ETCD_DOCUMENT], is_worker)
    if ca_kind is CaKind.KUBERNETES and _KUBERNETES_DOCUMENT in by_kind:
        return _Document(by_kind[_KUBERNETES_DOCUMENT], is_worker)
    name = "machine" if ca_kind is CaKind.TALOS else "cluster"
    section = entry(_main(documents), name)
    if not isinstance(section, MappingNode):
        raise OperationError(f"its machine config has no {name} section")
    return _Fields(section, is_worker)


@dataclass(frozen=True)
class _Fields:
    """The ``machine`` or ``cluster`` section, with base64 certificates. A worker has no CA key."""

    section: MappingNode
    is_worker: bool

    def read(self) -> Trust:
        accepted = entry(self.section, "acceptedCAs")
        entries = accepted.value if isinstance(accepted, SequenceNode) else []
        return Trust(self._pem(entry(self.section, "ca")), tuple(map(self._pem, entries)))

    def write(self, target: Trust, key: str | None) -> None:
        """Set the CAs. ``key`` is the key of a new issuing CA, or None if that CA stays."""
        if key is not None:
            private = "" if self.is_worker else _encoded(key)
            _set(self.section, "ca", _mapping({"crt": _encoded(target.ca), "key": private}))
        _set(self.section, "acceptedCAs", _list([_mapping({"crt": _encoded(crt)}) for crt in target.accepted]))

    @staticmethod
    def _pem(node: Node | None) -> str:
        return base64.b64decode(_value(node, "crt")).decode().strip()


@dataclass(frozen=True)
class _Document:
    """A KubeAPIServerCAConfig or an EtcdCAConfig, in PEM. On a worker, the issuing CA is the first accepted one."""

    document: MappingNode
    is_worker: bool

    def read(self) -> Trust:
        node = entry(self.document, "acceptedCAs")
        accepted = tuple(item.value.strip() for item in node.value) if isinstance(node, SequenceNode) else ()
        if self.is_worker:
            return Trust(accepted[0] if accepted else "", accepted[1:])
        return Trust(_value(entry(self.document, "issuingCA"), "cert").strip(), accepted)

    def write(self, target: Trust, key: str | None) -> None:
        """Set the CAs. ``key`` is the key of a new issuing CA, or None if that CA stays."""
        accepted = [*([target.ca] if self.is_worker else ()), *target.accepted]
        if key is not None and not self.is_worker:
            pair = {"cert": f"{target.ca}\n", "key": f"{key.strip()}\n"}
            _set(self.document, "issuingCA", _mapping(pair))
        _set(self.document, "acceptedCAs", _list([_text(f"{crt}\n") for crt in accepted]))


def _main(documents: Sequence[MappingNode]) -> MappingNode | None:
    return next((document for document in documents if not _value(document, "kind")), None)


def _dump(documents: Sequence[MappingNode]) -> str:
    text: str = yaml.serialize_all(documents, Dumper=yaml.SafeDumper, width=float("inf"), allow_unicode=True)
    return text


def _value(node: Node | None, key: str) -> str:
    value = entry(node, key)
    return value.value if isinstance(value, ScalarNode) else ""


def _set(node: MappingNode, key: str, value: Node | None) -> None:
    position = next((index for index, (name, _) in enumerate(node.value) if name.value == key), len(node.value))
    node.value[position : position + 1] = [] if value is None else [(ScalarNode(_TEXT, key), value)]


def _mapping(entries: dict[str, str]) -> MappingNode:
    pairs: list[tuple[Node, Node]] = [(ScalarNode(_TEXT, key), _text(value)) for key, value in entries.items()]
    return MappingNode(_MAP, pairs, flow_style=False)


def _list(items: list[Any]) -> SequenceNode | None:
    return SequenceNode(_LIST, items, flow_style=False) if items else None


def _text(value: str) -> ScalarNode:
    return ScalarNode(_TEXT, value, style="|" if "\n" in value else None)


def _encoded(pem: str) -> str:
    return base64.b64encode(f"{pem.strip()}\n".encode()).decode()
