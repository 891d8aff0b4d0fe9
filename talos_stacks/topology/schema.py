"""The JSON schema of a stack file, from the models, so that editors complete and check it.

``talos-stacks schema`` prints it; ``make schema`` writes it to docs/stack.schema.json. It knows single values and keys.
What must go together is checked by the rules alone.
"""

import ast
import inspect
import itertools
from functools import cache
from typing import Any

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue

from talos_stacks.topology.introspection import shape_of
from talos_stacks.topology.model import Model
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.platforms.scaleway.foundation import Foundation
from talos_stacks.topology.role import ROLES

CLUSTER_KEY, FOUNDATION_KEY = "talos-stacks:cluster", "talos-stacks:foundation"
_NODE_ROLE = {"nodes": {"items": {"properties": {"role": {"enum": list(ROLES)}}}}}
_ROLES_OF_ALL = {"if": {"not": {"required": ["roles"]}}, "then": {"properties": _NODE_ROLE}}
"""A stack without roles of its own has those that all have."""
_DRAFT = "http://json-schema.org/draft-07/schema#"


class _Described(GenerateJsonSchema):
    """Describes keys by the docstrings of attributes, and leaves out the titles that only repeat the keys.

    Models could do that themselves, but then every start of the program would read their source.
    """

    def field_title_should_be_set(self, schema: Any) -> bool:
        return False

    def model_schema(self, schema: Any) -> JsonSchemaValue:
        found = super().model_schema(schema)
        texts: dict[str, str] = {}
        for model in reversed(schema["cls"].__mro__):
            texts |= _docstrings(model) if issubclass(model, Model) else {}
        for name, field in schema["cls"].model_fields.items():
            if name in texts:
                found["properties"][field.alias or name].setdefault("description", texts[name])
        return found


@cache
def _docstrings(model: type[Model]) -> dict[str, str]:
    """Return the docstrings of a class's own attributes; one that `shape_of` makes has none."""
    try:
        parsed = ast.parse(inspect.getsource(model))
    except OSError:
        return {}
    found: dict[str, str] = {}
    for statements in (each.body for each in parsed.body if isinstance(each, ast.ClassDef)):
        for pair in itertools.pairwise(statements):
            match pair:
                case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                    found[name] = inspect.cleandoc(text)
    return found


def stack_schema() -> dict[str, Any]:
    """Return the schema of ``Pulumi.<stack>.yaml``. Other keys than these two are Pulumi's business."""
    definitions: dict[str, Any] = {}
    shapes: dict[str, type[Model]] = {kind: shape_of(kind) for kind in PLATFORMS}
    shapes["foundation"] = Foundation
    for name, shape in shapes.items():
        schema = _shape_schema(shape)
        definitions.update(schema.pop("$defs"))
        definitions[name] = schema
        schema["title"] = f"A cluster on {name}" if name in PLATFORMS else "A foundation"
    for kind in PLATFORMS.values():
        _in_short(definitions[kind.node.__name__])
        definitions[kind.kind] |= _ROLES_OF_ALL
    _allow_deprecated_key(definitions["Waiver"], "rule", "check")
    definitions["cluster"] = _cluster()
    keys = {CLUSTER_KEY: {"$ref": "#/$defs/cluster"}, FOUNDATION_KEY: {"$ref": "#/$defs/foundation"}}
    return {
        "$schema": _DRAFT,
        "title": "Stack file of talos-stacks",
        "type": "object",
        "required": ["config"],
        "properties": {
            "config": {"type": "object", "anyOf": [{"required": [key]} for key in keys], "properties": keys},
        },
        "$defs": dict(sorted(definitions.items())),
    }


def _in_short(node: dict[str, Any]) -> None:
    """Let the schema of a node take a range, and leave out what its role and its zone may say."""
    node["required"] = ["name"]
    whole = {"type": "integer", "minimum": 0}
    node["properties"] |= {
        "count": {**whole, "description": "How many machines this entry is, with numbers behind the name."},
        "from": {**whole, "description": "The first of these numbers; 1 when left out."},
    }


def _allow_deprecated_key(definition: dict[str, Any], old: str, new: str) -> None:
    """Accept exactly one of a required key and its former name."""
    definition["properties"][old] = {"type": "string", "deprecated": True, "description": f"Deprecated: use `{new}`."}
    definition["required"].remove(new)
    definition["oneOf"] = [{"required": [new]}, {"required": [old]}]


def _cluster() -> dict[str, Any]:
    """Return the schema of a cluster: the platform's kind chooses which one holds."""
    kinds = {"type": "string", "enum": list(PLATFORMS), "description": "What the machines run on."}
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


def _shape_schema(shape: type[Model]) -> JsonSchemaValue:
    schema = shape.model_json_schema(schema_generator=_Described)
    _keep_one_example(schema)
    return schema


def _keep_one_example(schema: Any) -> None:
    """Leave out the examples that only stand in for faulty values, see `topology.shape.example_of`."""
    if isinstance(schema, dict):
        if isinstance(schema.get("examples"), list):
            schema["examples"] = schema["examples"][:1]
        for each in schema.values():
            _keep_one_example(each)
    elif isinstance(schema, list):
        for each in schema:
            _keep_one_example(each)
