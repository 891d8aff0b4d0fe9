"""Read the config documents of Talos's library: their fields, and how they are merged and validated."""

import re
from collections.abc import Iterator

from tools.talos_diff.go import Field, read_behavior, read_declarations, read_structs, read_values
from tools.talos_diff.report import Code, Fact
from tools.talos_diff.repository import Tree
from tools.talos_diff.usage import Usage

_TYPES = "pkg/machinery/config/types/"
_CONTRACT = "pkg/machinery/config/contract.go"
_CHECKS = "machinery/checks/"
_MERGE = "machinery/merge.py"
_METHODS = {
    "Merge|IsZero": _MERGE,
    "Unmarshal": "machinery/decode.py",
    "Marshal": "machinery/encode.py",
    "Redact": "machineconfig/redaction.py",
}
"""The methods that have a port of their own. All other code that is read validates."""
_VALIDATION = re.compile(r"\.\w*(Validate|Conflict)")
_UNPORTED = re.compile(r"\w+\.[A-Z]|New|init$|\w+Kind$|\w*[eE]xample")
"""Accessors, constructors, the registration of a kind, and the examples for Talos's manual."""


def read_documents(tree: Tree, usage: Usage) -> Iterator[Fact]:
    """Yield the fields and the ported code of each file of config types."""
    for path, text in tree.files(f"{_TYPES}*.go").items():
        values = read_values(text)
        registered = re.findall(r"registry\.Register\((\S+),", text)
        kinds = [values.get(name, name).strip('"') for name in registered]
        subject = path.removeprefix(_TYPES) + "".join(f" ({kind})" for kind in kinds)
        checks = [file for kind in kinds for file in usage.files_with(kind) if file.startswith(_CHECKS)]
        for struct, fields in read_structs(text).items():
            for field in fields:
                yield from _field_facts(subject, struct.removesuffix("V1Alpha1"), field, path)
        for name, code in read_behavior(text).items():
            port = [file for methods, file in _METHODS.items() if re.search(rf"\.({methods})", name)]
            if port or _VALIDATION.search(name) or not _UNPORTED.match(name):
                yield Code(subject, name.replace("V1Alpha1", ""), code, port or checks or [_CHECKS], path)


def _field_facts(subject: str, struct: str, field: Field, path: str) -> Iterator[Fact]:
    name = f"{struct}.{field.name}"
    yield Fact(subject, name, field.type, ["machineconfig/impact_table.py"], path)
    if field.is_deprecated:
        yield Fact(subject, f"deprecation of {name}", "", ["machinery/moved_fields.py"], path)
    if rule := field.tags.get("merge"):
        yield Fact(subject, f"merge rule of {name}", rule, [_MERGE], path)


def read_contract_predicates(tree: Tree, _: Usage) -> Iterator[Fact]:
    """Yield the condition of each predicate, which decides what is generated for a contract."""
    ours = ["machinery/releases/talos_features.py", "machinery/base.py"]
    for text in tree.files(_CONTRACT).values():
        for code in read_declarations(text).values():
            if predicate := re.fullmatch(r"func \(.*\) (\w+)\(\) bool \{ (?:return )?(.*) \}", code):
                yield Fact("contract.go", predicate[1], predicate[2].replace("contract.", ""), ours)
