"""Compare the rules of a Kubernetes audit policy, as its checker matches them against requests."""

from typing import Any

from talos_stacks.machinery.values import get

SELECTORS = ("users", "userGroups", "verbs", "namespaces", "resources", "nonResourceURLs")
"""The keys that narrow which requests a rule matches. One that is absent or empty matches all."""


def is_catch_all(rule: Any) -> bool:
    """Return whether a rule matches every request."""
    return isinstance(rule, dict) and not any(map(rule.get, SELECTORS))


def covers(earlier: Any, later: Any) -> bool:
    """Return whether every request that ``later`` matches also matches ``earlier``."""
    if not (isinstance(earlier, dict) and isinstance(later, dict)):
        return False
    return all(
        not earlier.get(key) or (_items(later, key) and all(_has(earlier, key, item) for item in _items(later, key)))
        for key in SELECTORS
    )


def _items(values: Any, key: str) -> list[Any]:
    items = get(values, key)
    return items if isinstance(items, list) else []


def _has(rule: Any, key: str, item: Any) -> bool:
    if key == "resources":
        names = _items(item, "resources") or ["*"]
        return all(any(_has_resource(group, item, str(name)) for group in _items(rule, key)) for name in names)
    if key == "nonResourceURLs":
        return any(
            url == item or (url[-1:] == "*" and str(item).startswith(url[:-1])) for url in map(str, _items(rule, key))
        )
    return item in _items(rule, key)


def _has_resource(earlier: Any, later: Any, name: str) -> bool:
    """Return whether an entry of ``resources`` matches one resource of another entry."""
    if (get(earlier, "group") or "") != (get(later, "group") or ""):
        return False
    objects, wanted = _items(earlier, "resourceNames"), _items(later, "resourceNames")
    if objects and not (wanted and all(item in objects for item in wanted)):
        return False
    resource, _, subresource = name.partition("/")
    patterns = ("*", name, f"{resource}/*", *((f"*/{subresource}",) if subresource else ()))
    return any(pattern in patterns for pattern in _items(earlier, "resources") or ["*"])
