"""The resources that call a node: ``ConfigurationApply``, ``Bootstrap`` and ``Kubeconfig``."""

import asyncio
import hashlib
from datetime import timedelta
from functools import partial
from typing import override

import yaml

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.clients.talos.models import ApplyMode
from talos_stacks.machinery import ConfigError, parse_configuration, read_patches
from talos_stacks.machinery.documents import write_documents
from talos_stacks.machinery.go_formats import parse_go_duration
from talos_stacks.machinery.patches import apply_patches
from talos_stacks.simulator.fake_providers.resource import ProviderError, Resource, get, warn
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.talos import client
from talos_stacks.simulator.fake_providers.talos.client import check_clients
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value, has_unknown, normalized

_APPLY_ID = "machine_configuration_apply"
_MODES = ("auto", "reboot", "no_reboot", "staged", "staged_if_needing_reboot")
_ON_DESTROY: Properties = {"reset": False, "graceful": True, "reboot": False}
_TIMEOUTS = {"create", "update", "delete"}
"""The real plugin fails to write its state if only some of these timeouts are set."""
_LIBRARY = (1, 13, 0)
"""The version of the Talos library in the real plugin, which merges the patches."""

_BOOTSTRAP_ID = "machine_bootstrap"

_COMPUTED = ("kubeconfigRaw", "kubernetesClientConfiguration")


class ConfigurationApply(Resource):
    """A node's machine config. The provider merges the patches, and the node validates and stores the result.

    A refresh does not contact the node, and changing ``node`` is an update.
    """

    schema = client.CONFIGURATION_APPLY

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        """Require one config, one client configuration and a valid mode, with the real provider's errors."""
        present = [key for key in ("machineConfigurationInput", "machineConfigurationInputWo") if key in inputs]
        both = "machine_configuration_input or machine_configuration_input_wo"
        if not present:
            raise ProviderError(f"Missing machine configuration input: Exactly one of {both} must be set")
        if len(present) > 1:
            raise ProviderError(f"Conflicting machine configuration input: Only one of {both} can be set, not both")
        check_clients(inputs)
        mode = inputs.get("applyMode")
        if mode in (None, UNKNOWN, *_MODES):
            return []
        allowed = " ".join(f'"{known}"' for known in _MODES)
        message = f'Attribute apply_mode value must be one of: [{allowed}], got: "{mode}"'
        return [Failure("", f"Invalid Attribute Value Match. {message}. Examine values at '{name}.applyMode'.")]

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Merge the patches, and keep write-only values out of the state. Only ``machineConfiguration`` is exact."""
        planned = {name: normalized(value) for name, value in inputs.items() if not name.endswith("Wo")}
        planned.setdefault("applyMode", "auto")
        planned.setdefault("endpoint", inputs["node"])
        if isinstance(planned.get("onDestroy"), dict):
            planned["onDestroy"] = {**_ON_DESTROY, **planned["onDestroy"]}
        if has_unknown([planned["node"], planned["endpoint"], _base_config(inputs), inputs.get("configPatches")]):
            # Both have the plan modifier UseStateForUnknown.
            names = ("machineConfiguration", "machineConfigurationHash")
            kept = {name: get(state, name, default=UNKNOWN) for name in names}
            return {**planned, **kept, "resolvedApplyMode": UNKNOWN}
        merged = _merge_patches(inputs)
        planned["machineConfigurationHash"] = hashlib.sha256(merged.encode()).hexdigest()
        if "machineConfigurationInput" in inputs:
            planned["machineConfiguration"] = merged
        planned["resolvedApplyMode"] = await _resolve_mode(state, planned, inputs, merged)
        return planned

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        await _apply(planned, inputs, "create")
        if (timeouts := inputs.get("timeouts")) and set(timeouts) != _TIMEOUTS:
            raise ProviderError("recovered raw state does not byte-for-byte match the original raw state")
        return _APPLY_ID, planned

    @override
    async def update(self, resource_id: str, state: Properties, planned: Properties, inputs: Properties) -> Properties:
        await _apply(planned, inputs, "update")
        return planned

    @override
    async def delete(self, resource_id: str, state: Properties) -> None:
        if get(state, "onDestroy", "reset") is True:
            await _reset(state)


def _base_config(inputs: Properties) -> Value:
    return inputs.get("machineConfigurationInputWo", inputs.get("machineConfigurationInput"))


def _merge_patches(inputs: Properties) -> str:
    text: str = _base_config(inputs)
    patches = [patch for patch in inputs.get("configPatches") or [] if patch is not None]
    if not patches:
        return text
    try:
        parsed = read_patches(patches, _LIBRARY)
    except ConfigError as error:
        raise ProviderError(f"Error loading config patches: {error}") from error
    try:
        documents = list(parse_configuration(text, "1.13.0").documents)
        return write_documents(apply_patches(documents, parsed, _LIBRARY), _LIBRARY)
    except ConfigError as error:
        raise ProviderError(f"Error applying config patches: {error}") from error


async def _resolve_mode(state: Properties | None, planned: Properties, inputs: Properties, merged: str) -> str:
    """Return the apply mode. ``staged_if_needing_reboot`` does a dry run on the node, even during a preview."""
    mode: str = planned["applyMode"]
    if mode != "staged_if_needing_reboot":
        return mode
    before = state or {}
    if before.get("machineConfiguration") == merged and before.get("resolvedApplyMode"):
        return str(before["resolvedApplyMode"])
    if has_unknown([inputs.get("clientConfiguration"), inputs.get("clientConfigurationWo")]):
        return "auto"
    node = planned["node"]
    try:
        applied = await client.call_in_any_mode(
            planned, client.credentials(inputs), lambda talos: talos.apply(merged, dry_run=True)
        )
    except (TalosError, ProviderError) as error:
        await warn(f"Cannot check reboot requirement: Node {node}: {error}. Using 'auto' mode (may reboot).")
        return "auto"
    if applied.mode is ApplyMode.NO_REBOOT:
        return "auto"
    await warn(
        f"Reboot prevented - using staged mode: Node {node}: Configuration requires reboot. Using 'staged' mode. "
        f"Manually reboot with: talosctl reboot --nodes {node}"
    )
    return "staged"


async def _apply(planned: Properties, inputs: Properties, operation: str) -> None:
    credentials = client.credentials(inputs)
    merged = planned.get("machineConfiguration") or _merge_patches(inputs)
    mode = ApplyMode[planned["resolvedApplyMode"].upper()]
    await client.retry(
        lambda: client.call_in_any_mode(
            planned, credentials, lambda talos: talos.apply(merged, mode=mode, timeout=client.NO_DEADLINE)
        ),
        client.timeout_of(planned, operation),
        "Error applying configuration",
    )


async def _reset(state: Properties) -> None:
    """Wipe STATE and EPHEMERAL, and wait until the machine is down or back in maintenance mode."""
    credentials = client.credentials(state)
    seconds = client.timeout_of(state, "delete")

    async def reset(talos: Client) -> None:
        graceful, reboot = state["onDestroy"]["graceful"], state["onDestroy"]["reboot"]
        await talos.reset(graceful=graceful, reboot=reboot, labels=("STATE", "EPHEMERAL"))

    try:
        async with asyncio.timeout(seconds):
            await client.call_in_any_mode(state, credentials, reset)
            while await _is_up(state, credentials):
                await asyncio.sleep(0.5)
    except TalosError as error:
        raise ProviderError(f"Error resetting machine: {error}") from error
    except TimeoutError:
        raise ProviderError(f"Error resetting machine: {state['node']} is still up after {seconds:g} s") from None


async def _is_up(state: Properties, credentials: Credentials) -> bool:
    try:
        await client.call_authenticated(state, credentials, Client.version)
    except TalosError:
        return False
    return True


class Bootstrap(Resource):
    """Bootstraps etcd on creation. Like the real provider, it retries an already bootstrapped node until the timeout.

    Update and delete change only the state.
    """

    schema = client.BOOTSTRAP

    @override
    def check(self, name: str, inputs: Properties) -> list[Failure]:
        check_clients(inputs)
        return []

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Default the endpoint to the node, and keep write-only values out of the state."""
        planned = {name: value for name, value in inputs.items() if not name.endswith("Wo")}
        planned.setdefault("endpoint", inputs["node"])
        return planned

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        """Retry the bootstrap until it succeeds or times out. Only InvalidArgument fails immediately."""
        credentials = client.credentials(inputs)
        bootstrap = partial(Client.bootstrap, timeout=client.NO_DEADLINE)
        await client.retry(
            lambda: client.call_in_any_mode(planned, credentials, bootstrap),
            client.timeout_of(planned, "create"),
            "Error bootstrapping node",
        )
        return _BOOTSTRAP_ID, planned

    @override
    async def import_resource(self, resource_id: str) -> tuple[str, Properties]:
        """Import with any id, without contacting the node. All properties are null."""
        names = ("clientConfiguration", "clientConfigurationWo", "endpoint", "node")
        return _BOOTSTRAP_ID, {**dict.fromkeys(names), "timeouts": {"create": None}}


class Kubeconfig(Resource):
    """Its id is the cluster name. It is renewed once its certificate expires within ``certificateRenewalDuration``."""

    schema = client.KUBECONFIG

    @override
    async def plan(self, state: Properties | None, inputs: Properties) -> Properties:
        """Keep the stored kubeconfig unless it expires soon. An invalid certificate is an error."""
        planned = {"certificateRenewalDuration": "720h", "endpoint": inputs["node"], **inputs}
        computed = {name: state.get(name) for name in _COMPUTED} if state else dict.fromkeys(_COMPUTED, UNKNOWN)
        if state and _expires_soon(state, planned):
            computed = dict.fromkeys(_COMPUTED, UNKNOWN)
        return {**planned, **computed}

    @override
    async def create(self, planned: Properties, inputs: Properties) -> tuple[str, Properties]:
        cluster, fetched = await _fetch(planned, "create")
        return cluster, {**planned, **fetched}

    @override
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
    return client.expires_within(certificate, "kubernetes client certificate", timedelta(seconds=nanoseconds / 1e9))


async def _fetch(planned: Properties, operation: str) -> tuple[str, Properties]:
    credentials = client.credentials(planned)
    raw = await client.retry(
        lambda: client.call_in_any_mode(planned, credentials, Client.kubeconfig),
        client.timeout_of(planned, operation),
        "failed to retrieve kubeconfig",
    )
    name, configuration = _parse(raw)
    return name, {"kubeconfigRaw": raw, "kubernetesClientConfiguration": configuration}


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
    configuration = {
        "host": cluster.get("server", ""),
        "caCertificate": cluster.get("certificate-authority-data", ""),
        "clientCertificate": user.get("client-certificate-data", ""),
        "clientKey": user.get("client-key-data", ""),
    }
    return str(name), configuration


def _find_entry(document: Value, section: str, name: Value, key: str) -> Properties:
    for item in get(document, section, default=[]):
        if get(item, "name") == name:
            value = get(item, key)
            return value if isinstance(value, dict) else {}
    return {}
