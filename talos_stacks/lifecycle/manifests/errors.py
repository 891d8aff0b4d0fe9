"""Describe why Kubernetes rejected an object, without quoting its values, which may be secrets."""

import re
from http import HTTPStatus

from talos_stacks.clients.kubernetes import KubernetesError

_WEBHOOK = re.compile(r'webhook "([^"]+)"')
_SCHEMA_ERROR = re.compile(r"(?<=\s)\.(\S+): (expected \w+|field not declared in schema)")
"""Schema errors, which Kubernetes reports as an internal server error."""
_IMMUTABLE = ("immutable", "cannot change", "may not change", "updates to")
_TRANSIENT = frozenset((HTTPStatus.CONFLICT, HTTPStatus.TOO_MANY_REQUESTS))


def is_transient(error: KubernetesError) -> bool:
    """Return whether a retry may succeed: the server or a webhook is unavailable, or a concurrent write conflicted."""
    is_retryable = error.status in _TRANSIENT or (error.status or 0) >= HTTPStatus.INTERNAL_SERVER_ERROR
    return is_retryable and not _SCHEMA_ERROR.search(error.message)


def is_immutable_error(error: KubernetesError) -> bool:
    """Return whether the error is about changing an immutable field."""
    return any(phrase in cause.message for cause in error.causes for phrase in _IMMUTABLE)


def describe_rejection(error: KubernetesError) -> str:
    """Describe what was rejected, and by whom."""
    if webhook := _WEBHOOK.search(error.message):
        return f"the webhook {webhook[1]} {'does not respond' if is_transient(error) else 'rejects the object'}"
    if mismatches := _SCHEMA_ERROR.findall(error.message):
        return "; ".join(f"{field}: {phrase}" for field, phrase in mismatches)
    fields = ", ".join(dict.fromkeys(cause.field for cause in error.causes if cause.field))
    if fields and is_immutable_error(error):
        return f"{fields} is immutable"
    if error.status == HTTPStatus.NOT_FOUND:
        return "its namespace does not exist"
    return f"Kubernetes rejects {fields or 'the object'} ({error.reason or error.status})"
