"""Generate the stack file's JSON schema from the models, for completion and validation in editors.

``talos-stacks schema`` prints it, and ``make schema`` writes it to docs/stack.schema.json. The schema covers single
keys and values. Constraints between keys are checked only by the rules.
"""

import ast
import inspect
import itertools
import json
import re
from functools import cache
from typing import Any, override

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

from talos_stacks.core.trees import walk
from talos_stacks.topology.introspection import topology_model
from talos_stacks.topology.model import Model
from talos_stacks.topology.node_ranges import MAX_COUNT, RANGE_KEYS
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.platforms.scaleway.foundation import Foundation
from talos_stacks.topology.role import ROLES
from talos_stacks.topology.stackfile.syntax import EXTENDS

Schema = dict[str, Any]

_PARTIAL_CLUSTER = {"$ref": "#/definitions/cluster"}
EXTENDS_SCHEMA = {
    "anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}],
    "description": "YAML files with shared settings, as paths from the project's folder. Later files override earlier"
    " ones, and the stack file overrides all.",
    "examples": ["shared/base.yaml"],
}

CLUSTER_KEY, FOUNDATION_KEY = "talos-stacks:cluster", "talos-stacks:foundation"
_NODE_ROLE = {"nodes": {"items": {"properties": {"role": {"enum": list(ROLES)}}}}}
_BUILT_IN_ROLES_ONLY = {"if": {"not": {"required": ["roles"]}}, "then": {"properties": _NODE_ROLE}}
"""Limits ``role`` to the built-in roles if the stack defines none of its own."""
_DRAFT = "http://json-schema.org/draft-07/schema#"


class _DocstringSchema(GenerateJsonSchema):
    """Uses attribute docstrings as descriptions, and omits titles that only repeat the key.

    Pydantic can read these docstrings itself, but would then parse the models' source at every program start.
    """

    @override
    def field_title_should_be_set(self, schema: Any) -> bool:
        return False

    @override
    def model_schema(self, schema: Any) -> JsonSchemaValue:
        json_schema = super().model_schema(schema)
        descriptions: dict[str, str] = {}
        for model in reversed(schema["cls"].__mro__):
            descriptions |= _docstrings(model) if issubclass(model, Model) else {}
        for name, field in schema["cls"].model_fields.items():
            if name in descriptions:
                json_schema["properties"][field.alias or name].setdefault("description", descriptions[name])
        return json_schema


@cache
def _docstrings(model: type[Model]) -> dict[str, str]:
    """Return the unwrapped docstrings of a class's own attributes. A class made by ``topology_model`` has none."""
    try:
        parsed = ast.parse(inspect.getsource(model))
    except OSError:
        return {}
    docstrings: dict[str, str] = {}
    for statements in (node.body for node in parsed.body if isinstance(node, ast.ClassDef)):
        for pair in itertools.pairwise(statements):
            match pair:
                case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                    docstrings[name] = re.sub(r"(?<!\n)\n(?!\n)", " ", inspect.cleandoc(text)).strip()
    return docstrings


def stack_schema() -> dict[str, Any]:
    """Return the schema of stack files and shared files. Only the cluster and foundation keys are constrained."""
    definitions: dict[str, Any] = {}
    models: dict[str, type[Model]] = {kind: topology_model(kind) for kind in PLATFORMS}
    models["foundation"] = Foundation
    for name, model in models.items():
        schema = _model_schema(model)
        definitions.update(schema.pop("$defs"))
        definitions[name] = schema
        schema["title"] = f"A cluster on {name}" if name in PLATFORMS else "A foundation"
    for kind in PLATFORMS.values():
        _allow_ranges(definitions[kind.node.__name__])
        definitions[kind.kind] |= _BUILT_IN_ROLES_ONLY
    _allow_deprecated_key(definitions["Waiver"], "rule", "check")
    del definitions["Secrets"]["properties"]["generate"]["default"]  # it depends on the rest of the section
    definitions["cluster"] = _cluster()
    keys = {
        CLUSTER_KEY: {
            "if": {"required": [EXTENDS]},
            "then": _PARTIAL_CLUSTER,
            "else": {"$ref": "#/$defs/cluster"},
            "properties": {EXTENDS: EXTENDS_SCHEMA},
            "description": "The Talos cluster that this stack manages.",
        },
        FOUNDATION_KEY: {"$ref": "#/$defs/foundation", "description": "Shared Scaleway infrastructure for clusters."},
    }
    return {
        "$schema": _DRAFT,
        "title": "talos-stacks stack file",
        "type": "object",
        "if": {"required": ["config"]},
        "else": _PARTIAL_CLUSTER,
        "properties": {
            "config": {"type": "object", "anyOf": [{"required": [key]} for key in keys], "properties": keys},
        },
        "$defs": dict(sorted(definitions.items())),
        "definitions": _partial_definitions(definitions),
    }


def _allow_ranges(node: dict[str, Any]) -> None:
    """Add the range keys to a node schema, and make optional the keys that its role or zone can supply."""
    node["required"] = ["name"]
    integers = {key: {"type": "integer", "minimum": least, "maximum": MAX_COUNT} for key, least in RANGE_KEYS.items()}
    count = (
        "Expand this entry to this many nodes, named NAME-01, NAME-02 and so on."
        " Addresses and VM IDs count up with the number."
    )
    node["properties"] |= {
        "count": {**integers["count"], "description": count},
        "from": {**integers["from"], "default": 1, "description": "The number of the first node in a range."},
    }


def _allow_deprecated_key(definition: dict[str, Any], old: str, new: str) -> None:
    """Accept exactly one of a required key and its former name."""
    definition["properties"][old] = {"type": "string", "deprecated": True, "description": f"Deprecated: use `{new}`."}
    definition["required"].remove(new)
    definition["oneOf"] = [{"required": [new]}, {"required": [old]}]


def _cluster() -> dict[str, Any]:
    """Return the cluster schema, which selects a platform's schema by ``platform.kind``."""
    kinds = {"type": "string", "enum": list(PLATFORMS), "description": "The platform that the nodes run on."}
    return {
        "type": "object",
        "required": ["platform"],
        "properties": {"platform": {"type": "object", "required": ["kind"], "properties": {"kind": kinds}}},
        "allOf": [
            {
                "if": {"properties": {"platform": {"properties": {"kind": {"const": kind}}, "required": ["kind"]}}},
                "then": {"$ref": f"#/$defs/{kind}"},
            }
            for kind in PLATFORMS
        ],
    }


def _model_schema(model: type[Model]) -> JsonSchemaValue:
    schema = model.model_json_schema(schema_generator=_DocstringSchema)
    _keep_one_example(schema)
    return schema


def _keep_one_example(schema: Any) -> None:
    """Drop the examples that serve only as substitutes for invalid values. See ``introspection.example_of``."""
    for _, item in walk(schema):
        if isinstance(item, dict) and isinstance(item.get("examples"), list):
            item["examples"] = item["examples"][:1]


def _partial_definitions(complete: dict[str, Schema]) -> dict[str, Schema]:
    """Return definitions in which every key can be missing or null. List items stay complete, as lists do not merge."""
    partial: dict[str, Schema] = {}

    def relax(schema: Schema) -> Schema:
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            if name not in partial:
                partial[name] = relax(complete[name])
            return {**schema, "$ref": f"#/definitions/{name}"}
        result = {key: value for key, value in schema.items() if key not in ("required", "if", "then")}
        if "anyOf" in schema:
            result["anyOf"] = [relax(option) for option in schema["anyOf"]]
        for table in ("properties", "patternProperties"):
            if table in schema:
                result[table] = {key: _or_null(relax(value)) for key, value in schema[table].items()}
        if isinstance(schema.get("additionalProperties"), dict):
            result["additionalProperties"] = _or_null(relax(schema["additionalProperties"]))
        return result

    # The platforms differ only in two keys, and another file may have `platform.kind`.
    clusters = [relax(complete[kind]) for kind in PLATFORMS]
    keys = {EXTENDS: EXTENDS_SCHEMA, **clusters[0]["properties"]}
    for key in ("platform", "nodes"):
        keys[key] = _or_null({**keys[key], "anyOf": [cluster["properties"][key]["anyOf"][0] for cluster in clusters]})
    partial["cluster"] = {**clusters[0], "title": "Cluster settings", "properties": keys}
    return dict(sorted(partial.items()))


def _or_null(schema: Schema) -> Schema:
    null = {"type": "null"}
    if "anyOf" in schema and "type" not in schema:
        return {**schema, "anyOf": [*(option for option in schema["anyOf"] if option != null), null]}
    value = dict(schema)
    description = {"description": value.pop("description")} if "description" in value else {}
    return {"anyOf": [value, null], **description}


@cache
def schema_text() -> str:
    return f"{json.dumps(stack_schema(), indent=2)}\n"
