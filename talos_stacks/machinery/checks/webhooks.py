"""Validate the API server's authorizers and its authentication webhook, with the kubeconfigs that they embed.

A kubeconfig has credentials, so no message quotes any part of it.
"""

from collections.abc import Callable, Iterator
from typing import Any

from talos_stacks.machinery.checks.cluster import AUTHORIZERS
from talos_stacks.machinery.checks.problems import Problems, Values, check_not_negative, is_subdomain, require_fields
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.releases.talos_features import checks_authorizer_connection
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.load import load_first

_HOST_FIELDS = {
    "cluster": ("certificate-authority",),
    "user": ("auth-provider", "client-certificate", "client-key", "exec", "tokenFile"),
}
"""The fields of a kubeconfig that need a file or a program of the host."""


def _check_authorizer(values: Values, problems: Problems) -> None:
    require_fields("name")(values, problems)
    is_strict = checks_authorizer_connection(problems.release)
    if is_strict and "name" in values and not is_subdomain(values["name"]):
        problems.error("name", "must be a DNS subdomain name: lowercase letters, digits, - and .", value=values["name"])
    kind = values.get("type", "")
    if kind not in AUTHORIZERS:
        problems.error("type", f"must be one of {', '.join(AUTHORIZERS)}", value=kind)
    if kind == "Webhook":
        require_fields("webhook")(values, problems)
        if is_strict and "webhook" in values:
            _check_connection(values, problems)
        return
    if values.get("webhook"):
        problems.warn("webhook", "applies only to the Webhook type")
    if "kubeconfig" in values:
        problems.error("kubeconfig", "is allowed only for the Webhook type")


def _check_connection(values: Values, problems: Problems) -> None:
    if ("kubeconfig" in values) == ("connectionInfo" in values["webhook"]):
        problems.error("webhook", "requires either kubeconfig or webhook.connectionInfo")
    elif "kubeconfig" in values:
        _check_kubeconfig(values["kubeconfig"], problems)
    elif get(values, "webhook", "connectionInfo", "type") == "KubeConfigFile":
        problems.error("webhook.connectionInfo", "cannot be a KubeConfigFile; put the file's content in kubeconfig")


def _check_authentication_webhook(values: Values, problems: Problems) -> None:
    if "kubeconfig" in values:
        _check_kubeconfig(values["kubeconfig"], problems)
    else:
        problems.error("kubeconfig", "is missing")
    if values.get("version", "v1") not in ("v1", "v1beta1"):
        problems.error("version", "must be v1 or v1beta1", value=values["version"])
    check_not_negative(values, problems, "cacheTTL")


def _check_kubeconfig(text: str, problems: Problems) -> None:
    try:
        kubeconfig = load_first(text)
    except ConfigError:
        problems.error("kubeconfig", "is not valid YAML")
        return
    for section, fields in _HOST_FIELDS.items():
        used = {field for _, entry in _entries(kubeconfig, section) for field in entry}
        for field in filter(used.__contains__, fields):
            problems.error(
                "kubeconfig", f"cannot use {field}, because the API server has no access to the host's files"
            )
    current = get(kubeconfig, "current-context")
    context = next((entry for name, entry in _entries(kubeconfig, "context") if name == current), None)
    clusters = (entry for name, entry in _entries(kubeconfig, "cluster") if name == get(context, "cluster"))
    server = get(next(clusters, None), "server")
    if current in (None, "") or context is None or not server or not isinstance(server, str):
        problems.error("kubeconfig", "must have a current-context that leads to a cluster with a server")


def _entries(kubeconfig: Any, section: str) -> Iterator[tuple[Any, Values]]:
    """Yield the name and the settings of each cluster, context or user."""
    items = get(kubeconfig, f"{section}s")
    for item in items if isinstance(items, list) else ():
        settings = get(item, section)
        yield get(item, "name"), settings if isinstance(settings, dict) else {}


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "KubeAuthenticationWebhookConfig": _check_authentication_webhook,
    "KubeAuthorizerConfig": _check_authorizer,
}
