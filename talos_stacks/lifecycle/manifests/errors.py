"""What Kubernetes says of an object that it does not take, without any value of the object: it can be a secret."""

import re
from http import HTTPStatus

from talos_stacks.clients.kubernetes import KubernetesError

_WEBHOOK = re.compile(r'webhook "([^"]+)"')
_TYPED = re.compile(r"(?<=\s)\.(\S+): (expected \w+|field not declared in schema)")
"""What is wrong with the form of an object, which Kubernetes answers with a fault of its own."""
_FIXED = ("immutable", "cannot change", "may not change", "updates to")
_PASSING = frozenset((HTTPStatus.CONFLICT, HTTPStatus.TOO_MANY_REQUESTS))


def passes(error: KubernetesError) -> bool:
    """Whether the same call may succeed later: what serves it is away, or somebody wrote at the same moment."""
    away = error.status in _PASSING or (error.status or 0) >= HTTPStatus.INTERNAL_SERVER_ERROR
    return away and not _TYPED.search(error.said)


def is_fixed(error: KubernetesError) -> bool:
    """Whether a field is refused because it never changes in an object that is there."""
    return any(words in each.said for each in error.causes for words in _FIXED)


def why(error: KubernetesError) -> str:
    """Say what is refused and by whom."""
    if webhook := _WEBHOOK.search(error.said):
        return f"the webhook {webhook[1]} {'does not answer' if passes(error) else 'refuses it'}"
    if wrong := _TYPED.findall(error.said):
        return "; ".join(f"{field}: {words}" for field, words in wrong)
    fields = ", ".join(dict.fromkeys(each.field for each in error.causes if each.field))
    if fields and is_fixed(error):
        return f"{fields} never changes in an object that is there"
    if error.status == HTTPStatus.NOT_FOUND:
        return "its namespace is not there"
    return f"Kubernetes refuses {fields or 'it'} ({error.reason or error.status})"
