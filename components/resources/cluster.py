"""The resources for the whole cluster: the Kubernetes upgrade, and the objects that are written through its API."""

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial

import pulumi

from talos_stacks.clients.talos.machine_config import declared, digest, parse_objects, settings_digest
from talos_stacks.core import tokens
from talos_stacks.core.secrets.formats import has_secret_kind, manifest_may_have_secret
from talos_stacks.core.secrets.public import is_public_text
from talos_stacks.lifecycle.inputs import REPEAT
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.manifests import spec
from talos_stacks.lifecycle.manifests.spec import Secrets
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import ControlPlanes
from talos_stacks.lifecycle.rollout.order import RolloutOrder
from talos_stacks.lifecycle.talos_access.spec import TalosAccess as TalosAccessInputs
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.config_images import kubernetes_images
from talos_stacks.machineconfig.kubernetes_secrets import is_public_manifest, secret_objects
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.manifests import SECRETS_SUFFIX, identity_of
from talos_stacks.machineconfig.placeholder import with_all_markers
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology
from talos_stacks.topology.port_forwards import talosctl_endpoints

from ..nodes.base import ProvisionedNode, SecretInputs
from ..runtime.providers import deferred
from .node import machine_input


class Kubernetes(pulumi.CustomResource):
    """The Kubernetes images on all nodes. A change is rolled out to the whole cluster, one component at a time.

    The machine configs are applied afterwards, and so change no image.
    """

    def __init__(
        self,
        topology: Topology,
        machines: Mapping[str, ProvisionedNode],
        configs: Mapping[str, pulumi.Output[str]],
        is_bootstrapped: bool,
        opts: pulumi.ResourceOptions,
        *,
        repeat: bool = False,
        public: Mapping[str, Mapping[str, str]] | None = None,
    ) -> None:
        """Read the desired images from each node's config. ``is_bootstrapped`` refers to the start of this update.

        ``public`` is the result of ``public_images``. Every other image stays a secret, like the config that has it.
        """
        public = public or {}
        members = tuple(
            NodeImages(
                machine_input(machines[node.name]),
                node.is_controlplane,
                deferred(
                    pulumi.Output.unsecret(configs[node.name]).apply(partial(_image_inputs, public.get(node.name, {})))
                ),
                is_held=node.hold,
            )
            for node in topology.nodes
        )
        version, order = str(topology.versions.kubernetes), RolloutOrder.of(topology)
        inputs = KubernetesTarget(version, members, topology.rollout.timeout, is_bootstrapped, order)
        super().__init__(tokens.KUBERNETES, "kubernetes", {**inputs.properties(), REPEAT: repeat or None}, opts)


def public_images(plan: Plan, state: DeployedState) -> dict[str, dict[str, str]]:
    """Return each node's images in its config with placeholders. A held node keeps the config in the state."""
    images = {}
    for node in plan.topology.nodes:
        if node.hold and node.name in state.nodes:
            images[node.name] = kubernetes_images(state.nodes[node.name].text)
        elif config := plan.final_config(node):
            images[node.name] = kubernetes_images(config.text)
    return images


def _image_inputs(public: Mapping[str, str], config: str) -> dict[str, str]:
    return {
        component: image if image == public.get(component) else deferred(pulumi.Output.secret(image))
        for component, image in kubernetes_images(config).items()
    }


class Manifests(pulumi.CustomResource):
    """The objects that Talos creates in Kubernetes. Talos only creates missing ones; this updates and prunes them."""

    def __init__(
        self,
        plan: Plan,
        machines: Mapping[str, ProvisionedNode],
        configs: Mapping[str, pulumi.Output[str]],
        is_bootstrapped: bool,
        opts: pulumi.ResourceOptions,
        *,
        secrets: Iterable[str] = (),
        begun: Sequence[str] = (),
    ) -> None:
        """Read the manifests from the control plane configs. ``is_bootstrapped`` refers to the start of this update.

        ``begun`` has the configs of the control planes after an unfinished update. Talos has created their manifests.
        """
        topology = plan.topology
        names = [node.name for node in topology.without_held_nodes().controlplanes]
        # The configs as a whole are secrets, but manifests that the patches contain in plaintext may be shown.
        texts = pulumi.Output.unsecret(pulumi.Output.all(*(configs[name] for name in names)))
        manifests: pulumi.Output[dict[str, str]] = texts.apply(partial(_manifest_inputs, visible_manifests(plan)))
        settings: pulumi.Output[str] = pulumi.Output.secret(texts.apply(settings_digest))
        inputs = spec.Manifests(
            control_planes=tuple(machine_input(machines[name]) for name in names),
            texts=deferred(manifests),
            timeout=topology.rollout.timeout,
            secrets=sorted(secrets),
            held=[node.name for node in topology.held],
            talos=str(topology.versions.talos),
            settings=deferred(settings),
            cluster_exists=is_bootstrapped,
            released={
                name: json.dumps([identity_of(item) for item in objects])
                for name, objects in plan.bootstrap_objects.items()
            },
        )
        properties = inputs.properties()
        if begun:
            properties[REPEAT] = texts.apply(lambda desired: _declares_others(begun, desired) or None)
        super().__init__(tokens.MANIFESTS, "manifests", properties, opts)


def _declares_others(configs: Sequence[str], desired: Sequence[str]) -> bool:
    wanted = [declared(config) for config in desired]
    return any(declared(config) not in wanted for config in configs)


def visible_manifests(plan: Plan) -> dict[str, str]:
    """Return the text of each manifest whose name may be shown. A text that must stay hidden is an empty string."""
    visible: dict[str, str] = {}
    for node in plan.topology.controlplanes:
        config = plan.final_config(node)
        for name, text in declared(config.text).manifests.items() if config else ():
            if _can_show_line(name):
                visible[name] = text if _can_show_manifest(text) else ""
    return visible


def _can_show_line(text: str) -> bool:
    return with_all_markers(text) == text and not looks_secret((), text)


def _can_show_manifest(text: str) -> bool:
    """Return whether an inline manifest or a manifest URL neither references nor contains a secret."""
    if "\n" not in text:
        return _can_show_line(text) and not has_secret_kind(text)
    return with_all_markers(text) == text and not has_secret_kind(text) and not manifest_may_have_secret(text)


def _manifest_inputs(visible: Mapping[str, str], configs: Sequence[str]) -> dict[str, str]:
    """Return each manifest's text by name. A hidden text becomes a secret digest, and a hidden name a number.

    Any other text is encrypted unless it is clearly public. It stays a text, from which a preview names the objects.
    """
    manifests = {name: text for config in reversed(configs) for name, text in declared(config).manifests.items()}
    # The numbers follow the config. In alphabetical order, a patch could find a hidden name by a binary search.
    hidden_names = [name for name in manifests if name not in visible]
    inputs: dict[str, str] = {}
    for name, text in manifests.items():
        key = name if name in visible else f"{spec.HIDDEN}{hidden_names.index(name) + 1})"
        if not text or visible.get(name) != text:
            inputs[key] = deferred(pulumi.Output.secret(digest((name, text))))
        else:
            is_public = is_public_manifest(text) or ("\n" not in text and is_public_text("", text))
            inputs[key] = text if is_public else deferred(pulumi.Output.secret(text))
    return inputs


class BootstrapManifests(pulumi.CustomResource):
    """The objects that are in no machine config, and that only a cluster's first update writes."""

    def __init__(
        self,
        topology: Topology,
        control_plane: NodeRef,
        manifests: Mapping[str, pulumi.Output[str]],
        is_new: pulumi.Input[bool],
        opts: pulumi.ResourceOptions,
    ) -> None:
        """``manifests`` has each manifest's objects as secret JSON. They are written only if the cluster ``is_new``."""
        inputs = spec.BootstrapManifests(
            control_planes=(control_plane,),
            names=sorted(topology.manifests.bootstrap_only),
            texts=deferred(manifests),
            is_new=deferred(is_new),
            timeout=topology.rollout.timeout,
        )
        super().__init__(tokens.BOOTSTRAP_MANIFESTS, "bootstrap-manifests", inputs.properties(), opts)


class ManifestSecrets(pulumi.CustomResource):
    """The Secrets that are kept out of the machine configs. ``Manifests`` deletes those that the stack has dropped."""

    def __init__(
        self,
        secrets: SecretInputs,
        config: pulumi.Output[str],
        control_planes: ControlPlanes,
        timeout: int,
        opts: pulumi.ResourceOptions,
        *,
        origins: Mapping[str, str] | None = None,
        unlisted: Sequence[pulumi.Output[str]] = (),
    ) -> None:
        """``config`` is a control plane's machine config, whose manifests have the namespaces of the Secrets.

        ``unlisted`` has JSON lists of further objects, which may have namespaces too.
        """
        namespaces = {key.partition("/")[0] for key in secrets}
        texts: dict[str, pulumi.Output[str]] = {
            key: pulumi.Output.secret(pulumi.Output.json_dumps(secret, sort_keys=True))
            for key, secret in secrets.items()
        }
        namespaces_text: pulumi.Output[str] = pulumi.Output.secret(
            pulumi.Output.all(config, *unlisted).apply(lambda values: _namespaces_json(namespaces, *values))
        )
        nodes = tuple(map(NodeRef.of, control_planes))
        inputs = Secrets(nodes, deferred(texts), deferred(namespaces_text), timeout, origins)
        super().__init__(tokens.MANIFEST_SECRETS, "manifest-secrets", inputs.properties(), opts)


def secret_origins(plan: Plan) -> dict[str, str]:
    """Return the manifest that each Secret of a chart or folder was split from."""
    patches = (*plan.patches[plan.topology.bootstrap.name], *plan.secret_manifests)
    origins: dict[str, str] = {}
    for patch in plan.secret_manifests:
        if patch.source.startswith(f"{MANIFESTS}/"):
            parts = (part for part in patches if part.source == patch.source)
            # The other parts of a file have a suffix after the name of its main manifest.
            name = min((name for part in parts for name in declared(part.text).manifests), key=len)
            origins |= dict.fromkeys(secret_objects([patch], {}), name.removesuffix(SECRETS_SUFFIX))
    return origins


def _namespaces_json(names: Collection[str], config: str, *unlisted: str) -> str:
    texts = (text for text in declared(config).manifests.values() if "Namespace" in text)
    manifests = (*map(parse_objects, texts), *map(json.loads, unlisted))
    namespaces = (item for objects in manifests for item in objects or () if item.get("kind") == "Namespace")
    return json.dumps([item for item in namespaces if item["metadata"]["name"] in names])


class TalosAccess(pulumi.CustomResource):
    """The Kubernetes objects of the stack key ``talosAccess``. Deleting the resource deletes them."""

    def __init__(
        self, topology: Topology, control_planes: ControlPlanes, has_leaving: bool, opts: pulumi.ResourceOptions
    ) -> None:
        """``has_leaving`` is true if a control plane retires at the end of this update."""
        inputs = TalosAccessInputs(
            control_planes=tuple(map(NodeRef.of, control_planes)),
            cluster=topology.name,
            endpoints=talosctl_endpoints(topology, permanent=True),
            nodes=[str(address) for address in topology.talosconfig_nodes],
            groups={role: list(groups) for role, groups in topology.talos_access_groups.items()},
            # One control plane issues all Secrets, and it may be one that keeps its old config during this update.
            waits=topology.rollout.apply_mode != "staged" and not has_leaving,
            timeout=topology.rollout.timeout,
        )
        super().__init__(tokens.TALOS_ACCESS, "talos-access", inputs.properties(), opts)
