"""Validate Kubernetes labels, annotations and taints, and DNS names."""

import re

from talos_stacks.machinery.checks.problems import Problems

_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_NAME = re.compile(r"([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]")
_DNS = re.compile(r"[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62}(\.[a-zA-Z0-9_][a-zA-Z0-9_-]{0,62})*[._]?")
TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
"""The valid taint effects."""
_RESERVED = ("talos.dev/owned-labels", "talos.dev/owned-annotations", "talos.dev/owned-taints")
_ANNOTATIONS_LIMIT = 256 * 1024
_NAME_LIMIT = 63


def is_subdomain(name: str) -> bool:
    """Return whether a name is a DNS subdomain name, as most Kubernetes objects require."""
    return len(name) <= 253 and bool(_SUBDOMAIN.fullmatch(name))


def key_problem(key: str) -> str:
    """Return the problem with a label, annotation or taint key, or an empty string."""
    prefix, slash, name = key.rpartition("/")
    if "/" in prefix:
        return "has more than one slash"
    if slash and not is_subdomain(prefix):
        return "must have a DNS subdomain as its prefix"
    if not name or len(name) > _NAME_LIMIT or not _NAME.fullmatch(name):
        return f"must have a name of 1 to {_NAME_LIMIT} letters, digits, -, _ and ."
    return ""


def value_problem(value: str) -> str:
    """Return the problem with a label or taint value, or an empty string."""
    if not value or (len(value) <= _NAME_LIMIT and _NAME.fullmatch(value)):
        return ""
    return f"must be at most {_NAME_LIMIT} letters, digits, -, _ and ."


def check_labels(location: str, labels: dict[str, str], problems: Problems) -> None:
    """Check the labels of a node."""
    for key in sorted(labels):
        for text, problem in ((key, key_problem(key)), (labels[key], value_problem(labels[key]))):
            if problem:
                problems.error(f"{location}:", problem, value=text)


def check_annotations(location: str, annotations: dict[str, str], problems: Problems) -> None:
    """Check the annotations of a node."""
    for key in sorted(annotations):
        if problem := key_problem(key):
            problems.error(f"{location}:", problem, value=key)
        if key in _RESERVED:
            problems.error(f"{location}:", f"{key} is reserved by Talos")
    if sum(map(_size, (*annotations, *annotations.values()))) > _ANNOTATIONS_LIMIT:
        problems.error(f"{location}:", f"their total size exceeds {_ANNOTATIONS_LIMIT} bytes")


def check_taints(location: str, taints: dict[str, str], problems: Problems) -> None:
    """Check the taints of a node, written as ``key: value:effect`` or ``key: effect``."""
    for key in sorted(taints):
        value, colon, effect = taints[key].partition(":")
        effect = effect if colon else value
        if problem := key_problem(key):
            problems.error(f"{location}:", problem, value=key)
        elif effect not in TAINT_EFFECTS:
            problems.error(
                f"{location}: the effect", f"of {key} must be one of {', '.join(TAINT_EFFECTS)}", value=effect
            )
        elif colon and (problem := value_problem(value)):
            problems.error(f"{location}:", problem, value=value)


def is_dns_name(name: str) -> bool:
    """Return whether a name is a valid DNS name."""
    return bool(name and len(name) - name.count(".") <= 255 and _DNS.fullmatch(name))


def _size(text: str) -> int:
    """Return the size of a string in bytes. A ``!!binary`` value may not be valid UTF-8."""
    return len(text.encode(errors="surrogateescape"))
