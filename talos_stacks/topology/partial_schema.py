"""Derive the JSON schema of incomplete cluster settings: a shared file, or a cluster that extends one."""

from typing import Any

from talos_stacks.topology.key_tree import EXTENDS
from talos_stacks.topology.platforms import PLATFORMS

Schema = dict[str, Any]

PARTIAL_CLUSTER = {"$ref": "#/definitions/cluster"}
EXTENDS_SCHEMA = {
    "anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}],
    "description": "YAML files with shared settings, as paths from the project's folder. Later files override earlier"
    " ones, and the stack file overrides all.",
    "examples": ["shared/base.yaml"],
}


def partial_definitions(complete: dict[str, Schema]) -> dict[str, Schema]:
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
