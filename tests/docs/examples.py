"""The conventions for YAML examples in the manual. CONTRIBUTING.md describes them."""

import re
from typing import Any

import yaml

from tests.docs.pages import blocks

RECIPES = "docs/how-to/patch-recipes.md"
"""The page that tests/machineconfig/test_recipes.py checks."""
STACK_FILE = re.compile(r"# Pulumi\.(?P<stack>[\w-]+)\.yaml\n")
EXCERPT = re.compile(r"# in (?P<key>talos-stacks:(?:cluster|foundation))\n")
PATCH = re.compile(r"# (?P<path>patches/\S+)\n")
OTHER_FILE = re.compile(r"# (?!Pulumi\.[\w-]+\.yaml|patches/)[\w./-]+\.ya?ml\b")


def guide_cluster(platform: str) -> Any:
    """Return the cluster that a platform's guide builds, which is the first stack file on its page."""
    block = next(it for it in blocks(f"docs/how-to/{platform}.md", "yaml") if STACK_FILE.match(it.text))
    return yaml.safe_load(block.text)["config"]["talos-stacks:cluster"]


def merge(base: Any, excerpt: Any) -> Any:
    """Merge mappings recursively, and lists of ``nodes`` by name. Null removes a key, and anything else replaces it."""
    if not isinstance(excerpt, dict):
        return excerpt
    result = dict(base) if isinstance(base, dict) else {}
    for key, value in excerpt.items():
        if value is None:
            result.pop(key, None)
        elif key == "nodes" and _is_node_list(value) and _is_node_list(result.get(key)):
            result[key] = list(merge(_by_name(result[key]), _by_name(value)).values())
        else:
            result[key] = merge(result.get(key), value)
    return result


def _is_node_list(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(item, dict) for item in value)


def _by_name(nodes: list[dict[str, Any]]) -> dict[str, Any]:
    return {node["name"]: node for node in nodes}
