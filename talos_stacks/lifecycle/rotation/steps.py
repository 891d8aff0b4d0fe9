"""The steps in which a machine's configuration gets another CA, each from what the configuration has; and its token.

A machine first accepts the new CA beside its own, then has the new one and accepts the old, then has the new one alone.
"""

import base64
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from talos_stacks.clients.talos.kubernetes_images import documents_in, entry
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.machinery.secrets import KeyPair

_TEXT, _MAP, _LIST = "tag:yaml.org,2002:str", "tag:yaml.org,2002:map", "tag:yaml.org,2002:seq"
_DOCUMENT = "KubeAPIServerCAConfig"


class Step(Enum):
    """One step for all machines; the values are for messages."""

    ACCEPT = "accepts the new {} CA beside the old one"
    ISSUE = "has the new {} CA, and still accepts the old one"
    DROP = "has the new {} CA alone"


class Place(Enum):
    """Which CA: the part of the configuration that has it."""

    TALOS = "machine"
    KUBERNETES = "cluster"


@dataclass(frozen=True)
class Trust:
    """What a configuration has: its own CA, and those that it accepts beside it, as PEM."""

    ca: str
    accepted: tuple[str, ...]


def trust_of(text: str, place: Place) -> Trust:
    """Read a configuration; raises Refused for one without the part."""
    return _form(documents_in(text), place).read()


def after(step: Step, text: str, place: Place, pairs: Sequence[KeyPair]) -> str:
    """Return a configuration as it is after a step, the same text where the step was done.

    ``pairs`` are all CAs that the cluster had, the new one last. Raises Refused for a machine with another one.
    """
    documents = documents_in(text)
    form = _form(documents, place)
    found, new = form.read(), pairs[-1]
    if found.ca not in [_trimmed(pair.crt) for pair in pairs]:
        raise Refused(
            f"its {place.name.title()} CA is none that this stack ever had; see that it belongs to the cluster"
        )
    ca, accepted = _STEPS[step](found, _trimmed(new.crt), {_trimmed(pair.crt) for pair in pairs[:-1]})
    wanted = Trust(ca, tuple(dict.fromkeys(accepted)))
    if wanted == found:
        return text
    form.write(wanted, new.key if ca != found.ca else None)
    return _written(documents)


def with_token(token: str, text: str) -> str:
    """Return a configuration with another bootstrap token, the same text where it has that."""
    documents = documents_in(text)
    cluster = entry(_main(documents), "cluster")
    if not isinstance(cluster, MappingNode):
        raise Refused("its configuration has no cluster")
    if _value(cluster, "token") == token:
        return text
    _set(cluster, "token", ScalarNode(_TEXT, token))
    return _written(documents)


def _accept(found: Trust, new: str, old: set[str]) -> tuple[str, list[str]]:
    return found.ca, [*found.accepted] if found.ca == new else [*found.accepted, new]


def _issue(found: Trust, new: str, old: set[str]) -> tuple[str, list[str]]:
    if found.ca == new:
        return found.ca, [*found.accepted]
    return new, [*(crt for crt in found.accepted if crt != new), found.ca]


def _drop(found: Trust, new: str, old: set[str]) -> tuple[str, list[str]]:
    return found.ca, [crt for crt in found.accepted if crt not in old]


_STEPS: dict[Step, Callable[[Trust, str, set[str]], tuple[str, list[str]]]] = {
    Step.ACCEPT: _accept,
    Step.ISSUE: _issue,
    Step.DROP: _drop,
}


def _form(documents: Sequence[MappingNode], place: Place) -> "_Fields | _Document":
    """Return where a configuration has a CA: in the main document, or from contract 1.14 on in one of its own."""
    is_worker = _value(entry(_main(documents), "machine"), "type") == "worker"
    own = next((document for document in documents if _value(document, "kind") == _DOCUMENT), None)
    if place is Place.KUBERNETES and own is not None:
        return _Document(own, is_worker)
    section = entry(_main(documents), place.value)
    if not isinstance(section, MappingNode):
        raise Refused(f"its configuration has no {place.value}")
    return _Fields(section, is_worker)


@dataclass(frozen=True)
class _Fields:
    """``machine`` or ``cluster``, with certificates in base64. A worker has no key."""

    section: MappingNode
    is_worker: bool

    def read(self) -> Trust:
        """Return what it has."""
        accepted = entry(self.section, "acceptedCAs")
        entries = accepted.value if isinstance(accepted, SequenceNode) else []
        return Trust(self._pem(entry(self.section, "ca")), tuple(map(self._pem, entries)))

    def write(self, wanted: Trust, key: str | None) -> None:
        """Change it; ``key`` is that of another own CA, None where that stays."""
        if key is not None:
            private = "" if self.is_worker else _encoded(key)
            _set(self.section, "ca", _mapping({"crt": _encoded(wanted.ca), "key": private}))
        _set(self.section, "acceptedCAs", _list([_mapping({"crt": _encoded(crt)}) for crt in wanted.accepted]))

    @staticmethod
    def _pem(node: Node | None) -> str:
        return _trimmed(base64.b64decode(_value(node, "crt")).decode())


@dataclass(frozen=True)
class _Document:
    """A KubeAPIServerCAConfig, with certificates as text. A worker has its own CA as the first that it accepts."""

    document: MappingNode
    is_worker: bool

    def read(self) -> Trust:
        """Return what it has."""
        node = entry(self.document, "acceptedCAs")
        accepted = tuple(_trimmed(each.value) for each in node.value) if isinstance(node, SequenceNode) else ()
        if self.is_worker:
            return Trust(accepted[0] if accepted else "", accepted[1:])
        return Trust(_trimmed(_value(entry(self.document, "issuingCA"), "cert")), accepted)

    def write(self, wanted: Trust, key: str | None) -> None:
        """Change it; ``key`` is that of another own CA, None where that stays."""
        accepted = [*([wanted.ca] if self.is_worker else ()), *wanted.accepted]
        if key is not None and not self.is_worker:
            pair = {"cert": f"{wanted.ca}\n", "key": f"{_trimmed(key)}\n"}
            _set(self.document, "issuingCA", _mapping(pair))
        _set(self.document, "acceptedCAs", _list([_text(f"{crt}\n") for crt in accepted]))


def _main(documents: Sequence[MappingNode]) -> MappingNode | None:
    return next((document for document in documents if not _value(document, "kind")), None)


def _written(documents: Sequence[MappingNode]) -> str:
    found: str = yaml.serialize_all(documents, Dumper=yaml.SafeDumper, width=float("inf"), allow_unicode=True)
    return found


def _value(node: Node | None, key: str) -> str:
    found = entry(node, key)
    return found.value if isinstance(found, ScalarNode) else ""


def _set(node: MappingNode, key: str, value: Node | None) -> None:
    at = next((index for index, (name, _) in enumerate(node.value) if name.value == key), len(node.value))
    node.value[at : at + 1] = [] if value is None else [(ScalarNode(_TEXT, key), value)]


def _mapping(entries: dict[str, str]) -> MappingNode:
    pairs: list[tuple[Node, Node]] = [(ScalarNode(_TEXT, key), _text(value)) for key, value in entries.items()]
    return MappingNode(_MAP, pairs, flow_style=False)


def _list(items: list[Any]) -> SequenceNode | None:
    return SequenceNode(_LIST, items, flow_style=False) if items else None


def _text(value: str) -> ScalarNode:
    return ScalarNode(_TEXT, value, style="|" if "\n" in value else None)


def _encoded(pem: str) -> str:
    return base64.b64encode(f"{_trimmed(pem)}\n".encode()).decode()


def _trimmed(pem: str) -> str:
    return pem.strip()
