"""The machine config for the stack key ``talosAccess``: Talos API access from Kubernetes, and an audit rule.

A built-in patch cannot do this, because the result depends on the user's patches. Talos appends lists, which must not
repeat an entry. It replaces the audit policy as a whole, and the first matching rule wins.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.machineconfig.contracts.defaults import part_of
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.paths import MAIN, Path
from talos_stacks.machinery.base import AUDIT_POLICY
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.values import get
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.talos_access import NAMESPACE

ACCESS_SOURCE, AUDIT_SOURCE = "generated/talos-access.yaml", "generated/talos-access-audit.yaml"
AUDIT_RULE = {
    "level": "Metadata",
    # The empty name matches a list of the Secrets of all namespaces, which would otherwise be logged with its content.
    "namespaces": [NAMESPACE, ""],
    "resources": [{"group": "", "resources": ["secrets"]}],
}


@dataclass(frozen=True)
class Section:
    """A map in the machine config: a v1alpha1 field, or the document that replaces it from Talos 1.14 on."""

    field: tuple[str, ...]
    kind: str
    key: tuple[str, ...] = ()
    """The path of the map in the document."""

    def locate(self, final: FinalConfig) -> tuple[str, tuple[str, ...]]:
        """Return the title and path at which a config has the map, or else at which its contract expects it."""
        config = final.configuration
        has_field = get(config.v1alpha1, *self.field) is not None
        versions = final.topology.versions
        expects_document = uses_documents(versions.contract) and part_of(self.field) not in versions.without_defaults
        is_document = config.of_kind(self.kind) or (not has_field and expects_document)
        return (self.kind, self.key) if is_document else (MAIN, self.field)

    def values(self, final: FinalConfig) -> Mapping[str, Any]:
        """Return the map in a config. It is empty if the config has none."""
        return final.find(*self.field) or {}

    def patch_lines(self, final: FinalConfig, body: list[str]) -> list[str]:
        """Return the lines of a patch that has the lines of ``body`` in this map."""
        title, path = self.locate(final)
        header = [] if title == MAIN else ["apiVersion: v1alpha1", f"kind: {title}"]
        parents = [f"{'  ' * depth}{key}:" for depth, key in enumerate(path)]
        return [*header, *parents, *(f"{'  ' * len(path)}{line}" for line in body)]


API_ACCESS = Section(("machine", "features", "kubernetesTalosAPIAccess"), "KubeTalosAPIAccessConfig")
AUDIT = Section(("cluster", "apiServer", "auditPolicy"), "KubeAuditPolicyConfig", ("configuration",))


def with_talos_access(topology: Topology, node: Node, patches: tuple[Patch, ...]) -> tuple[Patch, ...]:
    """Add the generated patches to those of a control plane node. If those are invalid, the checks report why."""
    final = build_shared_config(topology, node, patches)
    if not isinstance(final, FinalConfig):
        return patches
    return (*_with_audit_rule(final, patches), *_access_patches(final))


def _access_patches(final: FinalConfig) -> tuple[Patch, ...]:
    """Return a patch with what the user's own settings lack, if anything."""
    own = API_ACCESS.values(final)
    wanted = {"allowedRoles": list(final.topology.talos_access_groups), "allowedKubernetesNamespaces": [NAMESPACE]}
    body = ["enabled: true"] if API_ACCESS.locate(final)[0] == MAIN and not own.get("enabled") else []
    for key, entries in wanted.items():
        if missing := [entry for entry in entries if entry not in (own.get(key) or ())]:
            body.append(f"{key}: {_flow(missing)}")
    return (Patch(ACCESS_SOURCE, _text(API_ACCESS.patch_lines(final, body)), is_built_in=True),) if body else ()


def _with_audit_rule(final: FinalConfig, patches: tuple[Patch, ...]) -> tuple[Patch, ...]:
    """Add a patch that repeats the audit policy with ``AUDIT_RULE`` as its first rule.

    The copy of a user's policy keeps its file and lines, so that findings about it still point there.
    """
    policy: Mapping[str, Any] = AUDIT.values(final) or AUDIT_POLICY
    rules = policy.get("rules") or []
    if not isinstance(rules, list) or rules[:1] == [AUDIT_RULE]:
        return patches
    rows: list[tuple[Path, str]] = [
        *(((key,), f"{_flow(key)}: {_flow(value)}") for key, value in policy.items() if key != "rules"),
        (("rules",), "rules:"),
        (("rules",), f"  - {_flow(AUDIT_RULE)}"),
        *((("rules", index), f"  - {_flow(rule)}") for index, rule in enumerate(rules)),
    ]
    lines = AUDIT.patch_lines(final, [line for _, line in rows])
    title, root = AUDIT.locate(final)
    origin = None if policy == AUDIT_POLICY else final.origins.origin(title, root)
    if origin is None or not origin.file:
        return (*patches, Patch(AUDIT_SOURCE, _text(lines), is_built_in=True))
    paths = [*[()] * (len(lines) - len(rows)), *(path for path, _ in rows)]
    numbers = tuple((final.origins.origin(title, (*root, *path)) or origin).line or 1 for path in paths)
    index = max(index for index, patch in enumerate(patches) if patch.source == origin.file)
    copy = replace(patches[index], text=_text(lines), lines=numbers, deprecations=())
    return (*patches[: index + 1], copy, *patches[index + 1 :])


def _flow(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)


def _text(lines: list[str]) -> str:
    return "".join(f"{line}\n" for line in lines)
