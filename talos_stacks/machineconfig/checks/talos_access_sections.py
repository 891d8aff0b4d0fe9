"""The parts of a machine config that the stack key ``talosAccess`` sets, in both config formats."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.machineconfig.contracts.parts import part_of
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.values import get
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
