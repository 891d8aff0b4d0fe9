"""``Kubeconfig``: the admin kubeconfig, fetched from a control plane node and renewed before it expires."""

from datetime import timedelta

import yaml

from talos_stacks.clients.talos import Client
from talos_stacks.machinery.go_formats import parse_go_duration
from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource, get
from talos_stacks.simulator.fake_providers.talos import bundle, connect, package
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value

_COMPUTED = ("kubeconfigRaw", "kubernetesClientConfiguration")


class Kubeconfig(Resource):
    """Its id is the cluster name. It is renewed once its certificate expires within ``certificateRenewalDuration``."""

    schema = package.KUBECONFIG

    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the stored kubeconfig unless it expires soon. An invalid certificate is an error."""
        planned = {"certificateRenewalDuration": "720h", "endpoint": inputs["node"], **inputs}
        computed = {name: state.get(name) for name in _COMPUTED} if state else dict.fromkeys(_COMPUTED, UNKNOWN)
        if state and _expires_soon(state, planned):
            computed = dict.fromkeys(_COMPUTED, UNKNOWN)
        return {**planned, **computed}

    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Fetch the kubeconfig."""
        cluster, fetched = await _fetch(planned, "create")
        return cluster, {**planned, **fetched}

    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        """Fetch a new kubeconfig if the stored one expires soon."""
        if not _expires_soon(state, planned):
            return {**planned, **{name: state.get(name) for name in _COMPUTED}}
        _, fetched = await _fetch(planned, "update")
        return {**planned, **fetched}


def _expires_soon(state: Properties, planned: Properties) -> bool:
    certificate = get(state, "kubernetesClientConfiguration", "clientCertificate")
    text = planned["certificateRenewalDuration"]
    if certificate is None or text is UNKNOWN:
        return False
    nanoseconds = parse_go_duration(text)
    if nanoseconds is None:
        raise ProviderError(f"failed to parse certificate renewal duration in plan: {text}")
    return bundle.expires_within(certificate, "kubernetes client certificate", timedelta(seconds=nanoseconds / 1e9))


async def _fetch(planned: Properties, operation: str) -> tuple[str, Properties]:
    credentials = bundle.credentials(planned)
    raw = await connect.retry(
        lambda: connect.call_in_any_mode(planned, credentials, Client.kubeconfig),
        connect.timeout_of(planned, operation),
        "failed to retrieve kubeconfig",
    )
    name, client = _parse(raw)
    return name, {"kubeconfigRaw": raw, "kubernetesClientConfiguration": client}


def _parse(raw: str) -> tuple[str, Properties]:
    """Return the cluster name and the client configuration. A kubeconfig without them crashes the real plugin."""
    try:
        document = yaml.load(raw, Loader=yaml.CSafeLoader)
    except yaml.YAMLError as error:
        raise ProviderError("failed to parse kubeconfig: it is not YAML") from error
    context = _find_entry(document, "contexts", get(document, "current-context"), "context")
    name = get(context, "cluster")
    cluster = _find_entry(document, "clusters", name, "cluster")
    user = _find_entry(document, "users", get(context, "user"), "user")
    if not cluster or not user:
        raise ProviderError("the kubeconfig names no cluster and user: the real plugin crashes on it")
    client = {
        "host": cluster.get("server", ""),
        "caCertificate": cluster.get("certificate-authority-data", ""),
        "clientCertificate": user.get("client-certificate-data", ""),
        "clientKey": user.get("client-key-data", ""),
    }
    return str(name), client


def _find_entry(document: Value, section: str, name: Value, key: str) -> Properties:
    for item in get(document, section, default=[]):
        if get(item, "name") == name:
            value = get(item, key)
            return value if isinstance(value, dict) else {}
    return {}
