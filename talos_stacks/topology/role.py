"""What a machine is for, and what Talos calls it: many roles, two machine types."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Literal

from pydantic import Field, PlainValidator, ValidationInfo, WithJsonSchema, field_validator

from talos_stacks.findings import near
from talos_stacks.topology.labels import worker_may_set
from talos_stacks.topology.model import Data, Model, refuse
from talos_stacks.topology.types import DOMAIN, LABEL, matching, typed

MachineType = Literal["controlplane", "worker"]
_WORD = r"[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?"
_LABEL = rf"({DOMAIN}/)?{_WORD}"
_LABEL_CURE = "write a name of at most 63 letters, digits, -, _ and ., with a domain and a slash before it if you like"
_TAINT = r"([^:]*:)?(NoSchedule|PreferNoSchedule|NoExecute)"


@dataclass(frozen=True)
class Role:
    """``name`` is what a node's ``role`` says; ``many`` are machines of it, in words."""

    name: str
    machine_type: MachineType
    many: str
    labels: Mapping[str, str] = field(default_factory=dict, hash=False)
    """What their Nodes have, beside what patches give them."""
    taints: Mapping[str, str] = field(default_factory=dict, hash=False)
    """The same, each as ``effect`` or ``value:effect``."""

    @property
    def registered_taints(self) -> list[dict[str, str]]:
        """The taints as kubelet registers them; later a worker may not change them itself."""
        parts = {key: taint.rpartition(":") for key, taint in self.taints.items()}
        return [
            {"key": key, **({"value": value} if value else {}), "effect": effect}
            for key, (value, _, effect) in parts.items()
        ]


ROLES: dict[str, Role] = {
    role.name: role
    for role in (
        Role("controlplane", "controlplane", "control planes"),
        Role(
            "system",  # for what the cluster itself needs: pods that tolerate the taint, as its add-ons do
            "worker",
            "system nodes",
            labels={"talos-stacks/role": "system"},
            taints={"CriticalAddonsOnly": "true:NoSchedule"},
        ),
        Role("worker", "worker", "workers"),
    )
}
"""Those that every stack has. A stack adds its own under ``roles``; patches of each are in `patches/role/<name>/`."""


def parse_role(raw: object, info: ValidationInfo) -> str:
    """Take the name of a role that every stack has, or of one of this stack: those are the context's ``roles``."""
    known = [*ROLES, *(info.context or {}).get("roles", ())]
    if not isinstance(raw, str) or raw not in known:
        guess = near(raw, known) if isinstance(raw, str) else ""
        refuse(f"is not one of {', '.join(known)}", f"write one of them{guess}")
    return raw


def parse_own_role(raw: object) -> str:
    """Take the name of a role that a stack adds."""
    if raw in ROLES:
        refuse("is a role that every stack has", "give yours another name")
    return _OWN_NAME(raw)


def _label_value(raw: object) -> str:
    return "" if raw == "" else _VALUE(raw)


_VALUE = matching(
    _WORD, "the value of a label", "use at most 63 letters, digits, -, _ and ., in quotes if it is a number"
)
_OWN_NAME = matching(LABEL, "the name of a role", "use lower-case letters, digits and hyphens")
RoleName = Annotated[str, PlainValidator(parse_role), WithJsonSchema({"type": "string", "examples": ["worker"]})]
OwnRoleName = Annotated[str, *typed(parse_own_role, "gpu", LABEL)]
Taint = Annotated[
    str, *typed(matching(_TAINT, "a taint", "write NoSchedule, or value:NoSchedule"), "NoSchedule", _TAINT)
]

LabelName = Annotated[str, *typed(matching(_LABEL, "the name of a label", _LABEL_CURE), "example.net/rack", _LABEL)]
LabelValue = Annotated[str, *typed(_label_value, "", f"({_WORD})?")]


class OwnRole(Model):
    """A role of your own: what its machines have in common. Its patches are in `patches/role/<name>/`."""

    machine_type: MachineType = "worker"
    """What Talos calls its machines."""
    labels: dict[LabelName, LabelValue] = Field(default_factory=dict)
    """Labels of their Nodes."""
    taints: dict[LabelName, Taint] = Field(default_factory=dict)
    """Taints of their Nodes, by key: the effect, or value:effect."""
    nodes: Data = Field(default_factory=dict)
    """What each node of the role has, where neither the node nor its zone says it: any key of a node."""

    @field_validator("labels")
    @classmethod
    def _can_be_set(cls, labels: dict[str, str], info: ValidationInfo) -> dict[str, str]:
        for label in labels:
            if info.data.get("machine_type") == "worker" and not worker_may_set(label):
                message = f"has {label}, which Kubernetes lets no worker set on itself"
                refuse(message, "use a prefix of your own", hidden=True)
        return labels

    def named(self, name: str) -> Role:
        """Return it as a role among the others."""
        return Role(name, self.machine_type, f"{name} nodes", self.labels, self.taints)
