"""Describe why Kubernetes rejected an object, without quoting its values, which may be secrets."""

import re
from http import HTTPStatus

from talos_stacks.clients.kubernetes import KubernetesError

_WEBHOOK = re.compile(r'webhook "([^"]+)"')
_IMMUTABLE = ("immutable", "cannot change", "may not change", "updates to")


def is_immutable_error(error: KubernetesError) -> bool:
    """Return whether the error is about changing an immutable field."""
    return any(phrase in cause.message for cause in error.causes for phrase in _IMMUTABLE)


def describe_rejection(error: KubernetesError) -> str:
    """Describe what was rejected, and by whom."""
    if error.status is None:
        return str(error)
    if webhook := _WEBHOOK.search(error.message):
        return f"the webhook {webhook[1]} {'does not respond' if error.is_transient else 'rejects the object'}"
    if error.schema_errors:
        return "; ".join(error.schema_errors)
    fields = ", ".join(dict.fromkeys(cause.field for cause in error.causes if cause.field))
    if fields and is_immutable_error(error):
        return f"{fields} is immutable"
    if error.status == HTTPStatus.NOT_FOUND:
        return "its namespace does not exist"
    return f"Kubernetes rejects {fields or 'the object'} ({error.reason or error.status})"
