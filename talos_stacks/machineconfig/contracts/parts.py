"""The parts of a config that can stay v1alpha1 fields under contract v1.14, because their documents lack a setting.

Talos reads each part from its fields if the config has none of the part's documents (v1.14.1, config/container).
"""

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machinery.checks.cross_document import conflicting_fields
from talos_stacks.machinery.moved_fields import MOVED_FIELDS


@dataclass(frozen=True)
class Part:
    """Fields that Talos takes either all from the v1alpha1 document, or all from their own documents."""

    name: str
    """The entry of ``versions.withoutDefaults`` that keeps the fields."""
    fields: tuple[str, ...]
    other_kinds: tuple[str, ...] = ()
    """The part's documents that replace no field."""

    @cached_property
    def paths(self) -> list[tuple[str, ...]]:
        """The path of each field."""
        return [tuple(field.split(".")) for field in self.fields]

    @cached_property
    def kinds(self) -> set[str]:
        """The kinds of the part's documents."""
        return {*self.other_kinds, *(row.kind for row in MOVED_FIELDS if row.kind and self.has(row.path))}

    def has(self, path: Path) -> bool:
        """Return whether a value belongs to the part. The Node's settings move out of the kubelet's in any case."""
        return is_within(path, *self.paths) and path[:3] not in conflicting_fields("KubeNodeConfig")


_RESOLVER = tuple(row.field for row in MOVED_FIELDS if row.kind == "ResolverConfig")
PARTS = (
    Part(
        "api-server-documents",
        ("cluster.apiServer", "cluster.controlPlane.localAPIServerPort"),
        ("KubeAuthenticationConfig",),
    ),
    Part("controller-manager-document", ("cluster.controllerManager", "machine.controlPlane.controllerManager")),
    Part("discovery-documents", ("cluster.discovery", "cluster.id", "cluster.secret")),
    Part("encryption-document", ("cluster.secretboxEncryptionSecret", "cluster.aescbcEncryptionSecret")),
    Part("install-document", ("machine.install",)),
    Part("kube-proxy-document", ("cluster.proxy",)),
    Part("kubelet-document", ("machine.kubelet",)),
    Part("link-documents", ("machine.network.interfaces",)),
    Part("resolver-document", _RESOLVER),
    Part("scheduler-document", ("cluster.scheduler", "machine.controlPlane.scheduler")),
)


def part_of(path: Path) -> str:
    """Return the name of the part that has a v1alpha1 value, or an empty string."""
    return next((part.name for part in PARTS if part.has(path)), "")


def kept_kinds(declined: Collection[str]) -> dict[str, str]:
    """Return the kinds of the parts in ``versions.withoutDefaults``, each with the name of its part."""
    return {kind: part.name for part in PARTS if part.name in declined for kind in part.kinds}


def kept_fields(declined: Collection[str]) -> tuple[tuple[str, ...], ...]:
    """Return the fields of the parts in ``versions.withoutDefaults``."""
    return tuple(path for part in PARTS if part.name in declined for path in part.paths)
