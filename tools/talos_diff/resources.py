"""Read Talos's resources: the fields of those that we read, and the controllers that write them."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from posixpath import basename, dirname

from tools.talos_diff.api import parse_protos
from tools.talos_diff.go import Field, read_behavior, read_structs, read_values
from tools.talos_diff.report import Code, Fact
from tools.talos_diff.repository import Tree
from tools.talos_diff.usage import Usage

_RESOURCES = "pkg/machinery/resources/"
_ENUMS = "api/resource/definitions/enums/enums.proto"
_CONTROLLERS = "internal/app/machined/pkg/controllers/"
_PROTOS = "clients/talos/proto/"
_TYPE = re.compile(r'(\w+)Type\b.*= .*"(\w+(?:\.\w+)*\.talos\.dev)"')
_DECLARED_OUTPUT = re.compile(r"Type: (\w+)\.(\w+)Type, Kind: controller\.Output")
_TRANSFORMED_OUTPUT = re.compile(r"transform\.Controller\[[^,]+, \*(\w+)\.(\w+)\]")


@dataclass(frozen=True)
class _Resource:
    type: str
    path: str
    name: str
    """The name of its Go type."""

    @property
    def package(self) -> str:
        return basename(dirname(self.path))

    @property
    def label(self) -> str:
        return self.type.removesuffix(".talos.dev")


def read_resources(tree: Tree, usage: Usage) -> Iterator[Fact]:
    """Yield the IDs, the sensitivity and the fields of each resource that we read, and only the names of others."""
    files = tree.files(f"{_RESOURCES}*.go")
    declared = parse_protos(tree.files(_ENUMS).values()).types
    enums = {name.rpartition(".")[2].lower(): values for name, values in declared.items()}
    for resource in _list_resources(tree):
        ours = usage.readers_of(resource.type)
        if not ours:
            yield Fact("resources that we do not read", resource.label, "", [_PROTOS])
            continue
        text = files[resource.path]
        yield Fact(resource.label, "sensitivity", "sensitive" if "meta.Sensitive" in text else "public", ours)
        for namespace in re.findall(r"DefaultNamespace: +(\S+),", text):
            yield Fact(resource.label, "namespace", namespace, ours)
        for name, value in read_values(text).items():
            if name.endswith("ID"):
                yield Fact(resource.label, name, value, ours)
        package = [other for path, other in files.items() if dirname(path) == dirname(resource.path)]
        for name, value in _read_spec(resource, text, package, enums):
            yield Fact(resource.label, name, value, ours)


def _list_resources(tree: Tree) -> list[_Resource]:
    files = tree.files(f"{_RESOURCES}*.go")
    return [_Resource(found, path, name) for path, text in files.items() for name, found in _TYPE.findall(text)]


def _read_spec(
    resource: _Resource, text: str, package: Sequence[str], enums: Mapping[str, Mapping[str, str]]
) -> Iterator[tuple[str, str]]:
    """Yield the fields of the structs in a resource's file, and of the structs and enums that they contain."""
    unread = {name: fields for other in package for name, fields in read_structs(other).items()}
    pending = list(read_structs(text))
    while pending:
        struct = pending.pop(0)
        prefix = "" if struct == f"{resource.name}Spec" else f"{struct}."
        for field in unread.pop(struct, ()):
            yield prefix + field.name, _describe(field)
            owner, _, type_name = re.split(r"[\]*]", field.type)[-1].rpartition(".")
            yield from enums.get(f"{owner or resource.package}{type_name}".lower(), {}).items()
            if not owner:
                pending.append(type_name)


def _describe(field: Field) -> str:
    """Return the type and the number of a field, and any other tag, such as one that redacts it."""
    others = (f"{tag}:{value}" for tag, value in field.tags.items() if tag not in ("json", "protobuf", "yaml"))
    return " ".join(filter(None, [field.type, field.tags.get("protobuf"), *others]))


def read_controllers(tree: Tree, usage: Usage) -> Iterator[Fact]:
    """Yield the code of each controller whose output we read."""
    resources = {(resource.package, resource.name): resource for resource in _list_resources(tree)}
    for path, text in tree.files(f"{_CONTROLLERS}*.go").items():
        flat = " ".join(text.split())
        outputs = [*_DECLARED_OUTPUT.findall(flat), *_TRANSFORMED_OUTPUT.findall(flat)]
        written = (resources.get((_package_of(alias, text), name)) for alias, name in outputs)
        if ours := [file for resource in written if resource for file in usage.readers_of(resource.type)]:
            for name, code in read_behavior(text).items():
                yield Code(path.removeprefix(_CONTROLLERS), name, code, ours, path)


def _package_of(alias: str, text: str) -> str:
    renamed = re.search(rf'^\t{alias} ".*/(\w+)"$', text, re.MULTILINE)
    return renamed[1] if renamed else alias
