"""Compare the structure tables with the JSON schema of each Talos release."""

import json
from typing import Any

import pytest

from talos_stacks.machinery.structure import DOCUMENTS, STRUCTS, V1ALPHA1, ListOf, MapOf, Release, Scalar, Struct, Type
from tests.shared import shared

MINORS = (10, 11, 12, 13)
INTEGERS = {"int", "uint", "uint8", "uint16", "uint32", "uint64", "filemode", "disksize"}

# Deprecated keys that Talos still reads but its newest schema omits.
DEPRECATED = {
    "APIServerConfig": {"disablePodSecurityPolicy"},
    "ClusterConfig": {"allowSchedulingOnMasters"},
    "EtcdConfig": {"subnet"},
    "FeaturesConfig": {"apidCheckExtKeyUsage", "rbac", "stableHostname"},
    "InstallConfig": {"bootloader", "extensions", "extraKernelArgs"},
    "MachineConfig": {"disks", "env", "network", "registries", "systemDiskEncryption", "time"},
    "V1Alpha1": {"persist"},
}
# The schema has `crt`, but Talos reads `cert`.
MISNAMED = {("CertificateAndKey", "cert")}
# The schema has the wrong name for KubeSpanEndpointsConfig, and lacks ImageVerificationConfig.
MISNAMED_KINDS = {"KubeSpanEndpoints": "KubeSpanEndpointsConfig"}
MISSING_KINDS = {"ImageVerificationConfig"}
# Keys whose schema type is wrong: an item instead of a list, an object instead of a URL, a number instead of an enum.
MISTYPED = ("acceptedCAs", "options", "endpoint", "resources", "action")


class Comparison:
    """Walks a schema and the tables together, and records their differences."""

    def __init__(self, minor: int) -> None:
        schema = json.loads(shared(f"schemas/talos-1.{minor}.json").read_text(encoding="utf-8"))
        self.defs: dict[str, Any] = schema["$defs"]
        self.release: Release = (1, minor, 999)
        self.unknown: list[str] = []
        self.extra: set[tuple[str, str]] = set()
        self.mistyped: list[str] = []
        self.kinds: set[str] = set()
        self._visited: set[tuple[str, int]] = set()
        for entry in schema["oneOf"]:
            self._document(self._resolve(entry))

    def _resolve(self, node: dict[str, Any]) -> dict[str, Any]:
        while "$ref" in node:
            node = self.defs[node["$ref"].rpartition("/")[2]]
        return node

    def _document(self, node: dict[str, Any]) -> None:
        if "machine" in node["properties"]:
            self._compare(V1ALPHA1, node, "v1alpha1")
            return
        kind = node["properties"]["kind"]["enum"][0]
        kind = MISNAMED_KINDS.get(kind, kind)
        self.kinds.add(kind)
        if kind in DOCUMENTS and DOCUMENTS[kind].since <= self.release:
            self._compare(DOCUMENTS[kind], node, kind)
        else:
            self.unknown.append(kind)

    def _compare(self, kind: Type, node: dict[str, Any], path: str) -> None:
        node = self._resolve(node)
        if isinstance(kind, Struct) and "properties" in node:
            self._struct(kind, node["properties"], id(node), path)
        elif isinstance(kind, ListOf) and node.get("type") == "array":
            self._compare(kind.item, node["items"], f"{path}[]")
        elif isinstance(kind, MapOf) and node.get("type") == "object":
            for pattern in node.get("patternProperties", {}).values():
                self._compare(kind.item, pattern, f"{path}.*")
        elif not self._is_same_type(kind, node):
            self.mistyped.append(path)

    def _is_same_type(self, kind: Type, node: dict[str, Any]) -> bool:
        schema_type = node.get("type")
        if isinstance(kind, Scalar):
            by_type = {"boolean": {"bool"}, "integer": INTEGERS}
            return (
                kind.name in by_type[schema_type] if schema_type in by_type else schema_type not in ("array", "object")
            )
        return schema_type == "object" and not isinstance(kind, ListOf)

    def _struct(self, kind: Struct, properties: dict[str, Any], identity: int, path: str) -> None:
        if (kind.name, identity) in self._visited:
            return
        self._visited.add((kind.name, identity))
        fields = kind.at(self.release)
        for key, node in properties.items():
            if key in fields:
                self._compare(fields[key].type, node, f"{path}.{key}")
            else:
                self.unknown.append(f"{path}.{key}")
        self.extra |= {(kind.name, key) for key in fields if key not in properties}


@pytest.mark.parametrize("minor", MINORS)
def test_tables_have_every_schema_key_with_its_type(minor: int) -> None:
    comparison = Comparison(minor)
    assert [path for path in comparison.unknown if not path.endswith("clientIdentity.crt")] == []
    assert [path for path in comparison.mistyped if not path.endswith(MISTYPED)] == []


def test_only_deprecated_keys_are_missing_from_the_schema() -> None:
    comparison = Comparison(MINORS[-1])
    deprecated = {(name, key) for name, keys in DEPRECATED.items() for key in keys}
    assert comparison.extra - MISNAMED == deprecated


@pytest.mark.parametrize("minor", MINORS)
def test_tables_have_no_kinds_beyond_the_schema(minor: int) -> None:
    known = {kind for kind, struct in DOCUMENTS.items() if struct.since <= (1, minor, 999)}
    assert known - Comparison(minor).kinds <= MISSING_KINDS


def test_every_structure_is_used() -> None:
    used: set[str] = {"V1Alpha1", "specs.Spec", *(f"document {kind}" for kind in DOCUMENTS)}
    pending: list[Type] = [V1ALPHA1, STRUCTS["specs.Spec"], *DOCUMENTS.values()]
    while pending:
        kind = pending.pop()
        for part in (
            [field.type for field in kind.fields] if isinstance(kind, Struct) else [getattr(kind, "item", None)]
        ):
            if part is None or (isinstance(part, Struct) and part.name in used):
                continue
            used |= {part.name} if isinstance(part, Struct) else set()
            pending.append(part)
    assert set(STRUCTS) == used
