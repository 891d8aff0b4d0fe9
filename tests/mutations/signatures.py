"""Tell whether a call can do without an argument, from the signatures that the product has under the called name."""

import ast
from collections import defaultdict
from dataclasses import dataclass
from functools import cache

from tests.checkout import ROOT
from tests.mutations.scope import PACKAGES


@dataclass(frozen=True)
class Signature:
    positional: list[str]
    required: set[str]


def is_optional(function: str, argument: int | str) -> bool:
    """Return whether a position or a keyword has a default. The keywords of other libraries count as optional."""
    signatures = _signatures().get(function, [])
    if isinstance(argument, str):
        return not any(argument in signature.required for signature in signatures)
    taking = [signature for signature in signatures if argument < len(signature.positional)]
    return bool(taking) and not any(signature.positional[argument] in signature.required for signature in taking)


@cache
def _signatures() -> dict[str, list[Signature]]:
    signatures = defaultdict(list)
    for path in (path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        for node in ast.parse(path.read_text(encoding="utf-8")).body:
            members = node.body if isinstance(node, ast.ClassDef) else [node]
            for member in members:
                if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
                    signatures[node.name if member.name == "__init__" else member.name].append(_of_function(member))
            if isinstance(node, ast.ClassDef):
                signatures[node.name].append(_of_fields(node))
    return signatures


def _of_function(function: ast.FunctionDef | ast.AsyncFunctionDef) -> Signature:
    arguments = function.args
    positional = [item.arg for item in (*arguments.posonlyargs, *arguments.args) if item.arg not in ("self", "cls")]
    keywords = zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True)
    required = {item.arg for item, default in keywords if default is None}
    return Signature(positional, required.union(positional[: len(positional) - len(arguments.defaults)]))


def _of_fields(definition: ast.ClassDef) -> Signature:
    fields = {item.target.id: item.value for item in definition.body if isinstance(item, ast.AnnAssign)}
    return Signature(list(fields), {name for name, value in fields.items() if not _is_default(value)})


def _is_default(value: ast.expr | None) -> bool:
    if isinstance(value, ast.Call) and ast.unparse(value.func) == "field":
        return any(keyword.arg in ("default", "default_factory") for keyword in value.keywords)
    return value is not None
