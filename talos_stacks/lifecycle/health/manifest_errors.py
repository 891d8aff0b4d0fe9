"""Quote Talos's errors about manifests. They contain URLs, values and even whole objects, which may be secrets."""

import re

_PERMANENT = (
    r"bad response code: 40[0-4]",
    r"error converting manifest to JSON(?:: yaml: line \d+)?",
    r"error loading JSON manifest into unstructured(?:: Object 'Kind' is missing)?",
    r"is invalid(?:: \[?[\w.\[\]]+: (?:\w+ value|Forbidden|Too long))?",
    r"\.[\w.]+: field not declared in schema",
)
_OTHERS = (
    r"error (?:downloading|updating manifests|getting inventory)",
    r"error creating (?:mapping for object )?[\w.-]*/\w+/\w+/[\w.:-]*\w",
    r'no matches for kind "\w+" in version "[\w./-]+"',
    r'namespaces "[\w-]+" not found',
    r'(?:failed calling|admission) webhook "[\w.-]+"(?: denied the request)?',
    r"bad response code: \d+",
    r"x509: [a-z ]+[a-z]",
    r"no such host|server misbehaving|connection refused|connection reset|network is unreachable|no route to host",
    r"i/o timeout|TLS handshake timeout|context deadline exceeded|is forbidden|failed to create typed patch object",
)
_QUOTABLE = re.compile("|".join((*_PERMANENT, *_OTHERS)))


def quotable_part(error: str) -> str:
    """Return the phrases of an error that are known to hold no value."""
    lines = (": ".join(dict.fromkeys(_QUOTABLE.findall(line))) for line in error.splitlines())
    return "; ".join(filter(None, lines))


def is_permanent(error: str) -> bool:
    """Return whether Talos's retries will fail in the same way."""
    return any(re.search(pattern, error) for pattern in _PERMANENT)
