"""Label selectors for lists. Unsupported queries are rejected, because ignoring them would give wrong results."""

import re
from collections.abc import Mapping
from typing import Any

_LABEL = re.compile(r"([\w./-]+)(?:==?([\w.-]*)| in \(([\w.-]+)\))?")


def unsupported_query_error(query: Mapping[str, str]) -> str:
    """Return an error message for the unsupported part of a query, or an empty string."""
    for name in ("watch", "fieldSelector"):
        if name in query:
            return f"{name} is not simulated"
    unsupported = [term for term in _terms(query.get("labelSelector", "")) if not _LABEL.fullmatch(term)]
    return f"the label selector {unsupported[0]} is not simulated; use KEY or KEY=VALUE" if unsupported else ""


def matches(obj: Mapping[str, Any], selector: str) -> bool:
    """Return whether an object's labels match every term of a supported selector."""
    labels = obj["metadata"].get("labels") or {}
    for term in _terms(selector):
        key, value, only_member = _LABEL.fullmatch(term).groups()  # type: ignore[union-attr]
        if key not in labels or (only_member or value) not in (None, labels[key]):
            return False
    return True


def _terms(selector: str) -> list[str]:
    return [term.strip() for term in selector.split(",") if term.strip()]
