"""One resource in the state, and the envelopes in which it holds secret values.

The keys are those of ``ResourceV3`` in Pulumi's sdk/go/common/apitype.
"""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.trees import children

SIGNATURE_KEY = "4dabf18193072939515e22adb298388d"
"""The key that marks a special value. In this project's state, that is always a secret."""
_SIGNATURE = "1b47061264138c4ac30d75fd1eb44270"
BACK = "back"
"""The output that a refresh sets if the removed kubeadm machine is running again."""

MACHINE = "machine"
"""The input with the ID of a machine that the user's program has created."""

CLIENT_CA_KINDS = ("talos", "kubernetes")
"""The CAs from which the state has a client certificate."""
ETCD = "etcd"
CA_KINDS = (*CLIENT_CA_KINDS, ETCD)
"""The CAs that can be rotated, by their names in the stack file."""
TOKEN = "token"  # noqa: S105 - the bootstrap token's name in the stack file
KINDS = {"talos": "Talos CA", "kubernetes": "Kubernetes CA", ETCD: "etcd CA", TOKEN: "bootstrap token"}
"""Everything that can be rotated, with its name in messages."""


def is_secret(value: Any) -> bool:
    return isinstance(value, dict) and SIGNATURE_KEY in value


def conceal(value: Any) -> dict[str, str]:
    """Return a value in the secret envelope of a decrypted state."""
    return {SIGNATURE_KEY: _SIGNATURE, "plaintext": json.dumps(value)}


def reveal(value: Any) -> Any:
    """Return a value with its secret envelopes unwrapped at every depth. A secret that is encrypted becomes None."""
    if is_secret(value):
        return reveal(json.loads(value["plaintext"])) if "plaintext" in value else None
    if isinstance(value, dict):
        return {key: reveal(item) for key, item in value.items()}
    return [reveal(item) for item in value] if isinstance(value, list) else value


def decrypted_secrets(value: Any) -> Iterator[dict[Any, Any]]:
    """Yield the outermost secrets in a value, each revealed and under its own key."""
    for key, child in children(value):
        if is_secret(child):
            yield {key: reveal(child)}
        elif isinstance(child, dict | list):
            yield from decrypted_secrets(child)


def replace_strings(value: Any, replacements: Mapping[str, str]) -> Any:
    """Replace whole strings at any depth, including inside secrets, which stay secret."""
    if is_secret(value):
        return {**value, "plaintext": json.dumps(replace_strings(json.loads(value["plaintext"]), replacements))}
    if isinstance(value, dict):
        return {key: replace_strings(item, replacements) for key, item in value.items()}
    if isinstance(value, list):
        return [replace_strings(item, replacements) for item in value]
    return replacements.get(value, value) if isinstance(value, str) else value


Resource = Mapping[str, Any]
"""One undecoded entry of the state's ``resources`` list."""

_NODE_CHILD = re.compile(r"talos-stacks:[\w-]+:Node\$([^$]+?)::")
_INIT_ERROR = re.compile(r"(creating|updating) urn:\S+: (?:1 error occurred:\s+\* )?(.*)", re.DOTALL)


def urn_name(urn: str) -> str:
    """Return the logical name in a URN. It can contain ``::``, as the name of a rule for an IPv6 subnet does."""
    return urn.split("::", 3)[-1]


def urn_type(urn: str) -> str:
    """Return the type token in a URN, without the types of the resource's parents."""
    return urn.split("::", 3)[-2].rpartition("$")[2]


@dataclass(frozen=True)
class StateResource:
    """A resource as the last update or refresh left it. ``inputs`` and ``outputs`` have their secrets in envelopes."""

    urn: str
    type: str
    id: str | None
    inputs: Mapping[str, Any] = field(repr=False)
    outputs: Mapping[str, Any] = field(repr=False)
    parent: str
    provider: str
    dependencies: tuple[str, ...]
    input_sources: tuple[str, ...]
    """The URNs of the resources that it takes inputs from, except for ignored inputs."""
    replace_with: tuple[str, ...]
    replacement_trigger: Any = field(repr=False)
    """The resource option, which a refresh does not overwrite."""
    init_errors: tuple[str, ...] = field(repr=False)
    is_external: bool
    is_protected: bool
    is_retained: bool
    is_tainted: bool
    is_superseded: bool
    """Whether a replacement has created its successor, and has yet to delete this resource."""
    is_pending_replacement: bool
    """Whether a replacement has deleted it, and has yet to create its successor."""
    created: str = ""
    """When Pulumi created or last replaced it, in RFC 3339 format. Empty if the state does not say."""
    is_imported: bool = False
    deleted_with: str = ""
    ignored_inputs: tuple[str, ...] = ()
    """The paths in its option ``ignore_changes``."""
    was_modified: bool = False

    @classmethod
    def of(cls, entry: Resource) -> StateResource:
        sources, ignored = entry.get("propertyDependencies") or {}, entry.get("ignoreChanges") or ()
        return cls(
            urn=entry.get("urn", ""),
            type=entry.get("type", ""),
            id=entry.get("id"),
            inputs=entry.get("inputs") or {},
            outputs=entry.get("outputs") or {},
            parent=entry.get("parent") or "",
            provider=entry.get("provider") or "",
            dependencies=tuple(entry.get("dependencies") or ()),
            input_sources=tuple(urn for name, urns in sources.items() if name not in ignored for urn in urns or ()),
            replace_with=tuple(entry.get("replaceWith") or ()),
            replacement_trigger=entry.get("replacementTrigger"),
            init_errors=tuple(entry.get("initErrors") or ()),
            is_external=bool(entry.get("external")),
            is_protected=bool(entry.get("protect")),
            is_retained=bool(entry.get("retainOnDelete")),
            is_tainted=bool(entry.get("taint")),
            is_superseded=bool(entry.get("delete")),
            is_pending_replacement=bool(entry.get("pendingReplacement")),
            created=entry.get("created") or "",
            is_imported=bool(entry.get("importID")),
            deleted_with=entry.get("deletedWith") or "",
            ignored_inputs=tuple(ignored),
            was_modified=entry.get("modified") not in (None, entry.get("created")),
        )

    @property
    def name(self) -> str:
        """The logical name."""
        return urn_name(self.urn)

    @property
    def package(self) -> str:
        """The first part of the type token, such as ``talos``."""
        return self.type.partition(":")[0]

    @property
    def kind(self) -> str:
        """The last part of the type token, such as ``ConfigurationApply``."""
        return self.type.rpartition(":")[2]

    @property
    def exists(self) -> bool:
        """Whether the resource is in use on the platform. ``StateIndex`` explains the other cases."""
        return not self.is_superseded and not self.is_pending_replacement

    @property
    def is_machine(self) -> bool:
        """Whether this is the VM of a node."""
        child = _NODE_CHILD.search(self.urn)
        return child is not None and child[1] in tokens.MACHINES

    @property
    def is_volume(self) -> bool:
        """Whether this is a volume of a node that is a resource of its own, beside the VM."""
        return self.kind == "Volume" and _NODE_CHILD.search(self.urn) is not None

    @property
    def node_name(self) -> str:
        """The name of the node to which a VM or a volume belongs."""
        return urn_name(self.parent)

    @property
    def creation_error(self) -> str:
        """The provider's error, on one line, if the resource exists but its creation failed."""
        return self._init_error("creating")

    @property
    def update_error(self) -> str:
        """The provider's error, on one line, if the outputs are those that a failed update planned."""
        return self._init_error("updating")

    def input(self, name: str) -> Any:
        """Return an input with its secrets revealed, or None."""
        return reveal(self.inputs.get(name))

    def output(self, name: str) -> Any:
        """Return an output with its secrets revealed, or None."""
        return reveal(self.outputs.get(name))

    def is_older_than(self, other: StateResource) -> bool:
        if not self.created or not other.created:
            return False
        return datetime.fromisoformat(self.created) < datetime.fromisoformat(other.created)

    def is_within(self, component: str) -> bool:
        """Return whether this is a component with that type token, or one of its descendants."""
        return component in self.urn.split("::", 3)[-2].split("$")

    def is_part_of_node(self, name: str) -> bool:
        """Return whether this is the VM of the named node, or belongs to that VM like a port or a volume."""
        return self.parent.endswith(f":Node::{name}")

    def _init_error(self, operation: str) -> str:
        """Return the errors of one operation, which a refresh removes.

        Pulumi's Terraform bridge starts each error with the operation (pkg/tfbridge/provider.go).
        """
        matches = map(_INIT_ERROR.match, self.init_errors)
        return " ".join(word for match in matches if match and match[1] == operation for word in match[2].split())


def decode_resources(result: Mapping[str, Any]) -> list[StateResource]:
    """Return all resources in the result of ``readStackResourceOutputs``, with only their URNs, types and outputs."""
    return [StateResource.of({"urn": urn, **entry}) for urn, entry in result["outputs"].items()]


def has_stack_outputs(result: Mapping[str, Any] | None) -> bool:
    """Return whether the result of ``readStackOutputs`` has any output."""
    return bool(result and result.get("outputs"))
