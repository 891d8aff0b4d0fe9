"""The reference of all stack file keys, from the JSON schema."""

import json
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.schema import EXTENDS_SCHEMA, stack_schema
from talos_stacks.topology.stackfile.syntax import EXTENDS
from tools.docs.formatting import link_to, prose, table

Schema = dict[str, Any]

_INTRODUCTION = """# Stack file

`Pulumi.NAME.yaml` describes one stack. Its `config` has a [cluster](#cluster) under `talos-stacks:cluster`, a Scaleway
[foundation](stack-file-foundation.md) under `talos-stacks:foundation`, or both. Other keys of `config` are
[stack secrets](../how-to/secrets.md#use-a-secret-in-a-patch).

`platform`, and some node keys, depend on the platform: {platforms}.

In a heading, `[]` stands for a list entry and `NAME` for a name of your choice. A required key must be set only if its
section is. A node can also get required keys [from its role or zone](../how-to/nodes.md#add-many-similar-nodes).
Any key of a cluster can come from a [shared file](../how-to/many-clusters.md#share-their-settings).
[Checks](checks.md#stack-file) lists the rules between keys.

For completion and validation in an editor, keep `# yaml-language-server: $schema=docs/stack.schema.json` as the first
line of the file."""
_PLATFORM_INTRODUCTION = "These keys add to those of [every stack file](stack-file.md)."
_MAPPING = "mapping"
_MAX_VALUES = 8
_MAX_REPEATED_WORDS = 10
"""A description of up to this length is easier to read again than to look up."""
SCOPE_PAGES = {"": "stack-file.md", **{scope: f"stack-file-{scope}.md" for scope in (*PLATFORMS, "foundation")}}
"""The page of each scope: the keys of all clusters, those of a platform, and those of a foundation."""


def blocks(scope: str) -> Iterator[str]:
    """Yield the blocks of one scope's page."""
    yield from _pages()[scope]


@cache
def _pages() -> dict[str, list[str]]:
    """Return the blocks by scope. They are written together, because later pages link to sections of earlier ones."""
    definitions = stack_schema()["$defs"]
    nodes = {kind: _node_schema(definitions, kind) for kind in PLATFORMS}
    shared = _shared_keys(list(nodes.values()))
    first = next(iter(PLATFORMS))
    cluster = definitions[first]
    # The platforms' schemas differ only in `platform` and in the node model.
    platform = definitions["cluster"]["properties"]["platform"]
    definitions["Platform"] = {**platform, "description": "Each kind has more keys, which its own page lists."}
    definitions["Node"] = {**nodes[first], "properties": shared, "description": "The node keys of all platforms."}
    keys = cluster["properties"]
    keys[EXTENDS] = EXTENDS_SCHEMA
    keys["platform"] = {**keys["platform"], "$ref": "Platform"}
    keys["nodes"] = {**keys["nodes"], "items": {"$ref": "Node"}}

    sections = _Sections(definitions)
    introduction = _INTRODUCTION.format(platforms=", ".join(f"[{kind}]({SCOPE_PAGES[kind]})" for kind in PLATFORMS))
    pages = {"": [introduction, "## Cluster", *sections.blocks(cluster, "", "")]}
    for kind, node in nodes.items():
        own_keys = {key: value for key, value in node["properties"].items() if key not in shared}
        pages[kind] = [
            f"# Stack file: {kind}",
            _PLATFORM_INTRODUCTION,
            *sections.section(definitions[PLATFORMS[kind].settings.__name__], "platform", kind),
            *sections.section({**node, "properties": own_keys}, "nodes[]", kind),
        ]
    pages["foundation"] = ["# Stack file: foundation", *sections.blocks(definitions["foundation"], "", "foundation")]
    return pages


def _node_schema(definitions: Schema, kind: str) -> Schema:
    """Return a node's schema with the keys that the node needs after role and zone defaults are applied."""
    model = PLATFORMS[kind].node
    return {**definitions[model.__name__], "required": model.model_json_schema()["required"]}


def _shared_keys(schemas: list[Schema]) -> Schema:
    first, *others = (schema["properties"] for schema in schemas)
    return {key: value for key, value in first.items() if all(other.get(key) == value for other in others)}


class _Sections:
    """Writes a section for each mapping with fixed keys. If several keys share one, they all link to the first."""

    def __init__(self, definitions: Mapping[str, Schema]) -> None:
        self._definitions = definitions
        self._links: dict[str, str] = {}
        self._first_paths: dict[tuple[str, str, str], str] = {}

    def section(self, schema: Schema, path: str, scope: str) -> Iterator[str]:
        """Yield the heading and the blocks for a path. ``scope`` is a platform, ``foundation`` or empty."""
        yield f"## `{path}`"
        yield from self.blocks(schema, path, scope)

    def blocks(self, schema: Schema, path: str, scope: str) -> Iterator[str]:
        """Yield a mapping's description and table of keys, followed by the sections of nested mappings."""
        nested = {}
        for key, value in schema["properties"].items():
            for name, suffix in _references(value):
                if name not in self._links:
                    nested[name] = f"{path}.{key}{suffix}".lstrip(".")
                    self._links[name] = link_to(nested[name], _MAPPING, SCOPE_PAGES[scope])
        yield from map(prose, filter(None, schema.get("description", "").split("\n\n")))
        required = (*schema.get("required", ()), *schema.get("oneOf", [{}])[0].get("required", ()))
        rows = (
            (
                f"`{key}`",
                self._type(value),
                "required" if key in required else _default(value),
                self._describe_once(key, value, path=path, scope=scope),
            )
            for key, value in schema["properties"].items()
        )
        yield table(("Key", "Type", "Default", "Description"), rows)
        for name, nested_path in nested.items():
            yield from self.section(self._definitions[name], nested_path, scope)

    def _describe_once(self, key: str, schema: Schema, *, path: str, scope: str) -> str:
        """Return a key's description, or a link to the section of the same page that already has it."""
        text = _describe(schema)
        if not path or len(text.split()) <= _MAX_REPEATED_WORDS:
            return text
        first = self._first_paths.setdefault((scope, key, text), path)
        if first == path:
            return text
        return f"As in {link_to(first, f'`{first}`')}."

    def _type(self, schema: Schema) -> str:
        if "$ref" in schema:
            return self._links[_name(schema)]
        if "type" not in schema and "anyOf" in schema:
            return " or ".join(self._type(option) for option in schema["anyOf"] if option.get("type") != "null")
        if "items" in schema:
            return f"list of {self._type(schema['items'])}"
        if "patternProperties" in schema:
            (value,) = schema["patternProperties"].values()
            return f"{self._type(value)} by name"
        return _plain_type(schema)


def _name(reference: Schema) -> str:
    return str(reference["$ref"]).rpartition("/")[2]


def _references(schema: Schema, suffix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the name of each definition that a value uses, and the path from the value to it."""
    if "$ref" in schema:
        yield _name(schema), suffix
    if "items" in schema:
        yield from _references(schema["items"], f"{suffix}[]")
    for value in schema.get("patternProperties", {}).values():
        yield from _references(value, f"{suffix}.NAME")
    for option in schema.get("anyOf", ()):
        yield from _references(option, suffix)


def _plain_type(schema: Schema) -> str:
    if "type" not in schema:
        names = ("boolean" if isinstance(value, bool) else "string" for value in schema["enum"])
        return " or ".join(dict.fromkeys(names))
    if "maximum" in schema:
        return f"{schema['type']}, {schema['minimum']} to {schema['maximum']}"
    if "minimum" in schema:
        return f"{schema['type']}, at least {schema['minimum']}"
    return _MAPPING if schema["type"] == "object" else str(schema["type"])


def _default(schema: Schema) -> str:
    """Return the default, unless it is empty, or a mapping whose keys have their own defaults."""
    default = schema.get("default")
    return "" if default is None or default == [] or isinstance(default, dict) else _code(default)


def _describe(schema: Schema) -> str:
    text = prose(schema["description"])
    if "const" in schema:
        return f"{text} Must be {_code(schema['const'])}."
    if values := list(_enum_values(schema)):
        omitted = len(values) - _MAX_VALUES
        more = f", and {omitted} more in the [schema](../stack.schema.json)" if omitted > 0 else ""
        return f"{text} Values: {', '.join(map(_code, values[:_MAX_VALUES]))}{more}."
    if "examples" in schema and not _default(schema) and f"such as {schema['examples'][0]}" not in text:
        return f"{text} Example: {_code(schema['examples'][0])}."
    return text


def _enum_values(schema: Schema) -> Iterator[Any]:
    yield from schema.get("enum", ())
    for option in schema.get("anyOf", ()):
        yield from _enum_values(option)


def _code(value: Any) -> str:
    return f"`{value if isinstance(value, str) else json.dumps(value)}`"
