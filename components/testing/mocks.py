"""Mocks that fill in what the providers compute, and the components read."""

import base64
import hashlib
from collections.abc import Mapping
from functools import cache
from typing import Any

from pulumi.runtime import MockCallArgs, MockResourceArgs, Mocks, rpc

from talos_stacks.core import tokens
from talos_stacks.lifecycle.rotation.generate import generate_secrets as generate_rotated_secrets
from talos_stacks.machinery import Bundle, client_certificate, generate_secrets
from talos_stacks.machinery.clients import kubeconfig
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.machinery.sections import parse_shared

_CONSTANT_OUTPUTS: Mapping[str, Mapping[str, Any]] = {
    tokens.STACK_REFERENCE: {"outputs": {}, "secretOutputNames": []},
    "scaleway:instance/image:Image": {"state": "available"},
    "scaleway:registry/namespace:Namespace": {"endpoint": "registry.example.net/mocked"},
    tokens.PASSWORD: {"value": "mocked-password"},
}


class ClusterMocks(Mocks):
    """Gives each resource the ID ``NAME-id``, and its inputs as outputs. ``own`` can override both."""

    def __init__(self, own: Mocks | None = None) -> None:
        self._own = own
        self.resources: list[MockResourceArgs] = []
        self._configs: dict[str, str] = {}  # by address

    def new_resource(self, args: MockResourceArgs) -> tuple[str | None, dict[Any, Any]]:
        """Record a resource, and return its ID and its outputs."""
        self.resources.append(args)
        own_id, own_outputs = self._own.new_resource(args) if self._own else (None, {})
        outputs = {**args.inputs, **self._computed_outputs(args), **own_outputs}
        if args.typ == tokens.SCALEWAY_DATABASE:
            outputs["privateNetwork"] = {"ip": "192.0.2.1", "port": 5432, **outputs.get("privateNetwork", {})}
        if args.typ == tokens.SCHEMATIC:
            return hashlib.sha256(args.inputs["schematic"].encode()).hexdigest(), outputs
        return own_id or f"{args.name}-id", outputs

    def call(self, args: MockCallArgs) -> tuple[dict[Any, Any], list[tuple[str, str]] | None]:
        """Return the result of a provider's function, which is empty by default."""
        if args.token == "pulumi:pulumi:readStackOutputs":  # noqa: S105 - Pulumi's own function
            return {}, []
        return self._own.call(args) if self._own else ({}, [])

    def _computed_outputs(self, args: MockResourceArgs) -> Mapping[str, Any]:
        if args.typ == tokens.SECRETS:
            return _machine_secrets()
        if args.typ == tokens.ROTATED_SECRETS:
            return generate_rotated_secrets({}, plain(args.inputs))
        if args.typ == tokens.CONFIGURATION_APPLY:
            self._configs[args.inputs["node"]] = plain(args.inputs.get("machineConfigurationInput"))
        if args.typ == tokens.KUBECONFIG and isinstance(self._configs.get(args.inputs["node"]), str):  # may be unknown
            return {"kubeconfigRaw": self.kubeconfig_of(args.inputs["node"])}
        return _CONSTANT_OUTPUTS.get(args.typ, {})

    def kubeconfig_of(self, address: str) -> str:
        """Return the kubeconfig that a configured node would issue."""
        config = parse_shared(self._configs[address], lenient=True)
        return kubeconfig(config.cluster_name, config.endpoint, _bundle())


def plain(value: Any) -> Any:
    """Return properties as a provider sees them: with secrets unwrapped, and whole numbers as int."""
    value = rpc.unwrap_rpc_secret(value)
    if isinstance(value, Mapping):
        return {key: plain(item) for key, item in value.items()}
    if isinstance(value, list):
        return [plain(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


@cache
def _bundle() -> Bundle:
    return generate_secrets("v1.6")  # Later contracts have an RSA key, which is slow to generate.


@cache
def _machine_secrets() -> dict[str, Any]:
    bundle = _bundle()
    admin = client_certificate(bundle.os)
    client = {"caCertificate": bundle.os.crt, "clientCertificate": admin.crt, "clientKey": admin.key}
    encoded = {name: base64.b64encode(text.encode()).decode() for name, text in client.items()}
    return {"machineSecrets": to_properties(bundle), "clientConfiguration": encoded}
