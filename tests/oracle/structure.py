"""Generate the structure tables from the types in Talos's Go library. Run with `make structure`.

The script fails with the name of any Go type that it does not know. Add that type to the tables below, which also
hold the facts that the Go types do not reveal, with their sources.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from tests.oracle.library import COMPARED_RELEASES, program, query_library

FOLDER = Path(__file__).parents[2] / "talos_stacks" / "machinery" / "structure" / "releases"
# The release from which each minor release's table is generated.
TABLES = {release.rpartition(".")[0]: release for release in COMPARED_RELEASES}
MODULE = "github.com/siderolabs/talos/pkg/machinery"
# Fields added in a patch release, found by comparing that module with the previous one. 1.12.9 has no module.
ADDED_IN_PATCH_RELEASE = {
    ("1.12", "KubeSpanFilters", "excludeAdvertisedNetworks"): "[string] since 1.12.4",
    ("1.12", "document OOMConfig", "strictCgroupClassOrdering"): "bool? since 1.12.9",
    ("1.13", "document OOMConfig", "strictCgroupClassOrdering"): "bool? since 1.13.4",
}
# The name in talos_stacks/machinery/scalars.py of each Go type.
SCALARS = {
    **{name: name for name in ("string", "bool", "int", "int32", "uint", "uint8", "uint16", "uint32", "uint64")},
    "time.Duration": "duration",
    "cel.Expression": "cel",
    "block.ByteSize": "bytes",
    "block.InlineDataVolumeFileMode": "filemode",
    "block.Size": "size",
    "block.UserVolumeMountMode": "octalmode",
    "int64": "int",
    "os.FileMode": "uint32",
    "fs.FileMode": "uint32",
    "meta.Addr": "address",
    "meta.AddrPort": "addressport",
    "meta.ArgValue": "arg",
    "meta.ByteSize": "bytes",
    "meta.Prefix": "prefix",
    "meta.Size": "size",
    "meta.Unstructured": "any",
    "meta.URL": "url",
    "netip.Addr": "address",
    "netip.AddrPort": "addressport",
    "netip.Prefix": "prefix",
    "network.Addr": "address",
    "network.AddrPort": "addressport",
    "network.PortRange": "ports",
    "network.Prefix": "prefix",
    "nethelpers.FailOverMAC": "failovermac",
    "nethelpers.HardwareAddr": "mac",
    "nethelpers.RoutingTable": "routingtable",
    "runtime.EtcFileMode": "filemode",
    **{f"specs.{system}": "any" for system in ("Solaris", "Windows", "VM", "ZOS", "FreeBSD")},
    "v1alpha1.ArgValue": "arg",
    "v1alpha1.Base64Bytes": "base64",
    "v1alpha1.DiskSize": "disksize",
    "v1alpha1.Endpoint": "url",
    "v1alpha1.FileMode": "filemode",
    "v1alpha1.InstallDiskSizeMatcher": "diskcondition",
    "v1alpha1.InstallDiskType": "string",
    "v1alpha1.Unstructured": "any",
}
# Types that accept fewer values in an older release.
OLDER_SCALARS = {
    ("1.12", "block.ByteSize"): "oldbytes",
    ("1.12", "block.Size"): "oldsize",
}
# The OCI runtime spec. Only the newest table has it, without the sections for other operating systems.
RUNTIME_SPEC = "specs.Spec"
# Types with a custom YAML decoder, whose keys differ from the Go struct's fields.
CUSTOM_DECODED = {
    "x509.PEMEncodedCertificateAndKey": {"crt": "base64!", "key": "base64!"},
    "x509.PEMEncodedCertificate": {"crt": "base64!"},
    "x509.PEMEncodedKey": {"key": "base64!"},
}
# Structs whose YAML decoder also takes a single value, and the field that it sets.
SHORTHANDS = {"container.ContainerDependency": "name", "container.ContainerSeccomp": "type"}
# Lists with custom merging, and the key that identifies an item. `=` means that a matching item is replaced.
MERGE_KEYS = {
    "extensions.ConfigFileList": "@mountPath",
    "hypervisor.VirtualMachineDiskList": "@name",
    "security.ImageVerificationRules": "@image=",
    "v1alpha1.AdmissionPluginConfigList": "@name",
    "v1alpha1.NetworkDeviceList": "@interface|deviceSelector",
    "v1alpha1.VlanList": "@vlanId",
}


class UnknownTypesError(Exception):
    """The library has Go types that this script does not know yet."""


class Table:
    """The table for one release, built from the library's description of its types."""

    def __init__(self, minor: str, answer: dict[str, Any]) -> None:
        self._minor = minor
        self._types = answer["types"]
        self._documents = {name: kind for kind, name in answer["kinds"].items()}
        self.structures: dict[str, dict[str, str]] = {}
        self.conflicts = {
            kind: sorted(conflicts)
            for kind, name in sorted(answer["kinds"].items())
            if (conflicts := self._types[name].get("conflicts"))
        }
        self.unknown: set[str] = set()
        for name in sorted(self._documents, key=lambda name: (self._documents[name] != "v1alpha1", name)):
            self._structure(name)
        if minor == list(TABLES)[-1]:
            self._structure(RUNTIME_SPEC)

    def _name(self, go_type: str) -> str:
        if go_type in self._documents:
            kind = self._documents[go_type]
            return "V1Alpha1" if kind == "v1alpha1" else f"document {kind}"
        package, _, bare = go_type.partition(".")
        if package == "specs":
            return go_type
        bare = bare.removesuffix("V1Alpha1")
        same_name = [
            name
            for name in self._types
            if name.partition(".")[2].removesuffix("V1Alpha1") == bare and "*" not in name and "specs." not in name
        ]
        return bare if len(same_name) == 1 or package == "v1alpha1" else f"{package}.{bare}"

    def _structure(self, go_type: str) -> str:
        name = self._name(go_type)
        if name not in self.structures:
            self.structures[name] = {}
            self.structures[name] = (
                dict(CUSTOM_DECODED[go_type]) if go_type in CUSTOM_DECODED else self._fields(go_type)
            )
            for (minor, structure, key), notation in ADDED_IN_PATCH_RELEASE.items():
                if (minor, structure) == (self._minor, name):
                    self.structures[name][key] = notation
        return name

    def _fields(self, go_type: str) -> dict[str, str]:
        fields: dict[str, str] = {}
        for field in self._types[go_type].get("fields", ()):
            options = field.get("options", ())
            if "inline" in options:
                fields |= {} if field["key"] else self._fields(field["type"])
            elif field["key"] not in ("apiVersion", "kind"):  # every document has these
                notation = self._notation(field["type"])
                notation += "" if "omitempty" in options else "!"
                replaces = "replace" in field.get("merge", "") or field["type"].removeprefix("*") in CUSTOM_DECODED
                fields[field["key"]] = notation + ("=" if replaces else "")
        if go_type in SHORTHANDS:
            fields[SHORTHANDS[go_type]] += "*"
        return fields

    def _notation(self, go_type: str) -> str:
        if scalar := OLDER_SCALARS.get((self._minor, go_type)) or SCALARS.get(go_type):
            return scalar
        shape = self._types[go_type]
        if words := shape.get("words"):
            return f"({'|'.join(words)})"
        if shape["kind"] == "string" and not shape.get("does"):
            return "string"
        if shape["kind"] == "ptr":
            return f"{self._notation(shape['of'])}?"
        if "merge" in shape.get("does", ()) and go_type not in MERGE_KEYS and shape["kind"] != "map":
            self.unknown.add(f"{go_type} (has custom merging)")
        if shape["kind"] in ("slice", "map"):
            return self._collection(go_type, shape)
        if shape["kind"] == "struct" and (
            go_type in CUSTOM_DECODED or go_type in SHORTHANDS or not {"yaml", "text"} & set(shape.get("does", ()))
        ):
            return self._structure(go_type)
        self.unknown.add(go_type)
        return "string"

    def _collection(self, go_type: str, shape: dict[str, Any]) -> str:
        item, capabilities = self._notation(shape["of"]), shape.get("does", ())
        if shape["kind"] == "map":
            # In a map with custom merging, values from a patch always win.
            return f"{{{item}}}{'=' if 'merge' in capabilities else ''}"
        # A list with a custom IsZero method is written even when it is empty.
        return f"[{item}]{MERGE_KEYS.get(go_type, '')}{'?' if 'zero' in capabilities else ''}"


def table(minor: str, kinds: Iterable[str]) -> dict[str, Any]:
    """Build a minor release's table for the given document kinds. Raises UnknownTypesError for new Go types."""
    release = TABLES[minor]
    (answer,) = query_library(release, [{"structure": sorted(kinds)}])
    result = Table(minor, answer)
    if result.unknown:
        raise UnknownTypesError(f"Talos {release} has unknown Go types: {', '.join(sorted(result.unknown))}")
    return {"source": f"{MODULE} v{release}", "conflicts": result.conflicts, "structures": result.structures}


def kinds(release: str) -> set[str]:
    """Return every string constant in a release's sources that could be a document kind."""
    source = program(release).parent / "source"
    command = ["go", "list", "-m", "-mod=readonly", "-f", "{{.Dir}}", MODULE]
    folder = subprocess.run(command, cwd=source, capture_output=True, text=True, check=True).stdout.strip()
    texts = [path.read_text() for path in Path(folder, "config", "types").rglob("*.go")]
    return {"v1alpha1"} | {kind for text in texts for kind in re.findall(r'\b\w+ += "([A-Z]\w+)"', text)}


def format_table(contents: dict[str, Any]) -> str:
    """Serialize a table with one field per line."""
    return json.dumps(contents, indent=1, ensure_ascii=False) + "\n"


def main() -> int:
    """Regenerate the table of every release whose library is available."""
    for minor in TABLES:
        try:
            text = format_table(table(minor, kinds(TABLES[minor])))
        except UnknownTypesError as error:
            sys.stderr.write(f"{error}\n")
            return 1
        (FOLDER / f"{minor}.json").write_text(text, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
