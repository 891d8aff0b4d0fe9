"""The resource that writes the stack's Secrets through the Kubernetes API."""

import json
from collections.abc import Collection
from functools import partial

import pulumi

from talos_stacks.clients.talos.manifests import declared, parse_objects
from talos_stacks.lifecycle.manifests.spec import Secrets
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import ControlPlanes
from talos_stacks.pulumi_state import tokens

from ..nodes.base import SecretInputs
from ..providers import deferred


class ManifestSecrets(pulumi.CustomResource):
    """The Secrets that are kept out of the machine configs. ``Manifests`` deletes those that the stack has dropped."""

    def __init__(
        self,
        secrets: SecretInputs,
        config: pulumi.Output[str],
        control_planes: ControlPlanes,
        timeout: int,
        opts: pulumi.ResourceOptions,
    ) -> None:
        """``config`` is a control plane's machine config, whose manifests have the namespaces of the Secrets."""
        namespaces = {key.partition("/")[0] for key in secrets}
        texts: dict[str, pulumi.Output[str]] = {
            key: pulumi.Output.secret(pulumi.Output.json_dumps(secret, sort_keys=True))
            for key, secret in secrets.items()
        }
        namespaces_text: pulumi.Output[str] = pulumi.Output.secret(config.apply(partial(_namespaces_json, namespaces)))
        inputs = Secrets(tuple(map(NodeRef.of, control_planes)), deferred(texts), deferred(namespaces_text), timeout)
        super().__init__(tokens.MANIFEST_SECRETS, "manifest-secrets", inputs.properties(), opts)


def _namespaces_json(names: Collection[str], config: str) -> str:
    texts = (text for text in declared(config).manifests.values() if "Namespace" in text)
    namespaces = (item for text in texts for item in parse_objects(text) or () if item.get("kind") == "Namespace")
    return json.dumps([item for item in namespaces if item["metadata"]["name"] in names])
