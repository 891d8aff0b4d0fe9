"""Read Talos's API: its RPCs with their roles and handlers, and the messages that we declare too."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from tools.component_arguments.go_source import strip_comments
from tools.talos_diff.go import read_declarations
from tools.talos_diff.report import Code, Fact
from tools.talos_diff.repository import Tree
from tools.talos_diff.usage import Usage

_PROTOS = tuple(f"api/{package}/*.proto" for package in ("cluster", "common", "machine", "storage"))
_ROLES = "internal/app/machined/pkg/system/services/machined.go"
_SERVERS = "internal/app/"
_CLIENT = "clients/talos/"
_SIMULATOR = "simulator/machine/api/"
_STATEMENT = re.compile(r"([^;{}]*)([;{}])")
_RPC = re.compile(r"rpc (\w+) ?(\(.*)")
_MEMBER = re.compile(r"(?!option )(.*?) ?(\w+) = (\d+)(.*)")
_RULE = re.compile(r'"/([\w.]+)/(\w+)":\s*role\.(\w+)(?:\(([^)]*)\))?')


@dataclass
class Declarations:
    """The content of ``.proto`` files, by full name."""

    rpcs: dict[str, str] = field(default_factory=dict)
    types: dict[str, dict[str, str]] = field(default_factory=dict)
    """The fields of each message and the values of each enum, with their types and numbers."""


def parse_protos(texts: Iterable[str]) -> Declarations:
    found = Declarations()
    for text in texts:
        scopes: list[str] = []
        for words, end in _STATEMENT.findall(strip_comments(text)):
            statement = " ".join(words.split())
            keyword, _, name = statement.partition(" ")
            scope = ".".join(filter(None, scopes))
            if rpc := _RPC.match(statement):
                found.rpcs[f"{scope}.{rpc[1]}"] = rpc[2]
                name = rpc[1]
            elif statement == "option deprecated = true" and scope in found.rpcs:
                found.rpcs[scope] += " deprecated"
            elif member := _MEMBER.match(statement):
                found.types.setdefault(scope, {})[member[2]] = f"{member[1]} {member[3]}{member[4]}".strip()
            if end == "{" or keyword == "package":
                scopes.append("" if keyword == "oneof" else name)
            elif end == "}":
                scopes.pop()
    return found


def read_api(tree: Tree, usage: Usage) -> Iterator[Fact]:
    """Yield all about the RPCs and messages in our own ``.proto`` files, and only the names of other RPCs."""
    theirs = parse_protos(tree.files(*_PROTOS).values())
    roles = _read_roles(tree)
    others = set(theirs.rpcs)
    for path, text in usage.protos.items():
        ours = parse_protos([text])
        for name in ours.types:
            for member, value in theirs.types.get(name, {}).items():
                yield Fact(f"message {name}", member, value, [path])
        for name in ours.rpcs:
            others.discard(name)
            if name in roles:
                yield Fact(f"RPC {name}", "roles", roles[name], ["simulator/machine/apid.py"])
            if name in theirs.rpcs:
                yield Fact(f"RPC {name}", "signature", theirs.rpcs[name], [path])
                yield from _read_handlers(tree, usage, name, theirs.rpcs[name])
    for name in sorted(others):
        yield Fact("RPCs that we do not call", name.partition(".")[2], "", [f"{_CLIENT}proto/"])


def _read_roles(tree: Tree) -> dict[str, str]:
    return {
        f"{service}.{method}": " ".join(sorted(re.findall(r"role\.(\w+)", roles))) or whole_set
        for text in tree.files(_ROLES).values()
        for service, method, whole_set, roles in _RULE.findall(text)
    }


def _read_handlers(tree: Tree, usage: Usage, rpc: str, signature: str) -> Iterator[Fact]:
    """Yield the methods that have the RPC's name, a parameter or result of its types, and return an error."""
    _, service, method = rpc.split(".")
    types = [f"{service}_{method}Server", *re.findall(r"(\w+(?:Request|Response))\)", signature)]
    header = re.compile(rf"\) {method}\([^{{]*\.({'|'.join(types)})\b[^{{]*\berror\)? \{{")
    callers = usage.files_matching(rf"\.{method}\b", _CLIENT)
    ours = [*callers, *usage.files_matching(rf"\b{method}(?:Request|Response)\b", _SIMULATOR)] or [_SIMULATOR]
    for path, text in tree.files(f"{_SERVERS}*.go").items():
        if f") {method}(" in text and header.search(text):
            for name, code in read_declarations(text).items():
                if name.endswith(f".{method}") and header.search(code):
                    yield Code(f"RPC {rpc}", f"handler in {path.removeprefix(_SERVERS)}", code, ours, path)
