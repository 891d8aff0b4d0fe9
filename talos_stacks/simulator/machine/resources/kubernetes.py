"""The resources that Talos derives from the configuration for Kubernetes, and those about its static pods.

Types, IDs and sensitivity are those of Talos v1.13.9 pkg/machinery/resources. Of a spec, only the fields that clients
read are real; a digest of the other settings makes its version change when they do.
"""

import hashlib
import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from google.protobuf.json_format import MessageToJson, ParseDict
from google.protobuf.struct_pb2 import Struct

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.gen.kubernetes_pb2 import ExtraManifestsConfigSpec
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.context import time_protocol
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.flags import extra_flags
from talos_stacks.simulator.machine.kubernetes.manifests import has_manifests, manifests
from talos_stacks.simulator.machine.resources import base
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType
from talos_stacks.simulator.machine.services.kubelet import registered_taints
from talos_stacks.simulator.machine.settings import Settings

API_SERVER, SCHEDULER = "kube-apiserver", "kube-scheduler"
SECTIONS = {API_SERVER: "apiServer", "kube-controller-manager": "controllerManager", SCHEDULER: "scheduler"}
"""The configuration key of each component, below ``cluster``."""
STATIC_PODS = tuple(SECTIONS)
_TYPES = dict(zip(STATIC_PODS, ("APIServerConfigs", "ControllerManagerConfigs", "SchedulerConfigs"), strict=True))
_NOT_IN_THE_POD = ("certSANs", "admissionControl", "auditPolicy", "authorizationConfig")
_DIGEST = 100  # a field number that no spec has
_Items = Callable[[ResourceContext], Iterator[Item]]


def image_of(session: ResourceContext, app: str) -> str:
    return session.settings.image(SECTIONS[app])


def is_enabled(settings: Settings, app: str) -> bool:
    return not section(section(settings.machine.get("controlPlane")).get(SECTIONS[app])).get("disabled")


def version_of(session: ResourceContext, app: str) -> str:
    """Return the version of the resource that a static pod is rendered from (the final one since Talos 1.14)."""
    return versions(session, COMPONENTS[app])[-1]


def versions(session: ResourceContext, kind: ResourceType) -> list[str]:
    """Bring the resources of a type up to date, and return their versions."""
    return [str(session.versions.of(f"{kind.type}/{item.id}", item.proto)) for item in kind.items(session)]


def _digest(*settings: object) -> tuple[int, str]:
    return _DIGEST, hashlib.sha256(json.dumps(settings, sort_keys=True, default=str).encode()).hexdigest()


def _struct(name: str, key: str, content: dict[str, Any]) -> Item:
    return Item(
        name,
        base.message((1, ParseDict(content, Struct()).SerializeToString(deterministic=True))),
        json.dumps({key: content}),
    )


def _is_control_plane(session: ResourceContext) -> bool:
    return session.configured and session.settings.is_control_plane


def _component(app: str) -> _Items:
    def items(session: ResourceContext) -> Iterator[Item]:
        if not _is_control_plane(session):
            return
        settings, image = session.settings, image_of(session, app)
        config = {key: value for key, value in settings.component(SECTIONS[app]).items() if key not in _NOT_IN_THE_POD}
        fields = [(1, image)] if app == API_SERVER else [(1, is_enabled(settings, app)), (2, image)]
        fields.append(_digest(config, _other_pod_settings(settings, app)))
        yield Item(app, base.message(*fields), json.dumps({"image": image}))
        if releases.minor(session.entry.version) >= releases.FINAL_CONFIGS:
            tokens = (settings.token_issuers, settings.token_audiences) if app == API_SERVER else ()
            yield Item(f"final-{app}", base.message(*fields, _digest(tokens)), json.dumps({"image": image}))

    return items


def _other_pod_settings(settings: Settings, app: str) -> list[object]:
    """Return the settings of a static pod from outside its section (Talos v1.14.0-rc.1, k8s/control_plane.go)."""
    if app == SCHEDULER:
        return []
    shared = [settings.service_subnets, settings.external_cloud_provider]
    if app != API_SERVER:
        return [*shared, settings.pod_subnets, settings.node_cidr_masks]
    probes = settings.document("KubeAPIServerConfig").get("startupProbes")
    return [*shared, settings.endpoint_url, _api_port(settings), settings.registers_node, probes]


def _api_port(settings: Settings) -> int:
    return int(settings.component("controlPlane").get("localAPIServerPort") or KUBERNETES_API_PORT)


def _local_port(settings: Settings) -> int:
    """Return the port at which a node reaches the Kubernetes API on 127.0.0.1."""
    return settings.kube_prism_port if settings.kube_prism else _api_port(settings)


def _config_file(name: str, key: str) -> _Items:
    def items(session: ResourceContext) -> Iterator[Item]:
        if _is_control_plane(session):
            yield Item(name, base.message(_digest(session.settings.component("apiServer").get(key))), "{}")

    return items


def _authentication_config(session: ResourceContext) -> Iterator[Item]:
    if _is_control_plane(session):
        yield Item("authentication", base.message(_digest(session.settings.document("KubeAuthenticationConfig"))), "{}")


def _root_secrets(session: ResourceContext) -> Iterator[Item]:
    """Everything in ``NewRootKubernetesController`` of Talos's secrets/root.go, the bootstrap token too."""
    if _is_control_plane(session):
        settings = session.settings
        keys = [settings.cluster.get(key) for key in ("ca", "acceptedCAs", "aggregatorCA", "serviceAccount", "token")]
        keys += [settings.encryption, settings.document("KubeAggregatorCAConfig").get("acceptedCAs")]
        names = [settings.cluster_name, settings.api_sans, settings.dns_domain, settings.service_subnets]
        tokens = [settings.token_issuers, settings.token_audiences, settings.accepted_token_keys]
        yield Item("k8s", base.message(_digest(keys, names, tokens, settings.endpoint, _local_port(settings))), "{}")


def _issued_secrets(session: ResourceContext) -> Iterator[Item]:
    if _is_control_plane(session):
        # Another protocol resets the time status, which renews the certificates (Talos v1.14.0-rc.1, time/sync.go).
        yield Item("k8s-certs", base.message(_digest(session.static_pods.issued_for, time_protocol(session))), "{}")


def _kubelet_settings(session: ResourceContext) -> list[object]:
    """Return the settings whose change restarts the kubelet (Talos v1.14.0-rc.1, k8s/kubelet_config.go)."""
    settings = session.settings
    return [
        settings.component("kubelet"),
        settings.service_subnets,
        settings.dns_domain,
        settings.external_cloud_provider,
        section(settings.machine.get("features")).get("diskQuotaSupport"),
        registered_taints(session),
    ]


def _kubelet_config(session: ResourceContext) -> Iterator[Item]:
    if session.configured:
        image = session.settings.image("kubelet")
        digest = _digest(_kubelet_settings(session))
        yield Item("kubelet", base.message((1, image), digest), json.dumps({"image": image}))


def _kubelet_spec(session: ResourceContext) -> Iterator[Item]:
    if session.configured:
        settings = session.settings
        image, config = settings.image("kubelet"), settings.component("kubelet")
        arguments = [
            f"--{name}={value}" for name, value in (("hostname-override", session.hostname), *extra_flags(config))
        ]
        digest = _digest(_kubelet_settings(session), session.hostname)
        proto = base.message((1, image), *((2, argument) for argument in arguments), digest)
        yield Item("kubelet", proto, json.dumps({"image": image, "args": arguments}))


def _kubelet_secrets(session: ResourceContext) -> Iterator[Item]:
    if session.configured:
        settings = session.settings
        endpoint = _local_port(settings) if settings.kube_prism or settings.is_control_plane else settings.endpoint
        server_name = settings.document("KubePrismConfig").get("tlsServerName")
        content = _digest(settings.accepted_kubernetes_cas, settings.cluster.get("token"), endpoint, server_name)
        yield Item("kubelet", base.message(content), "{}")


def _nodename(session: ResourceContext) -> Iterator[Item]:
    if session.configured:
        skipped = not session.settings.registers_node
        yaml_spec = {"nodename": session.hostname, "skipNodeRegistration": skipped}
        yield Item("nodename", base.message((1, session.hostname), (3, skipped)), json.dumps(yaml_spec))


def _static_pods(session: ResourceContext) -> Iterator[Item]:
    for name, pod in session.static_pods.rendered.items():
        yield _struct(name, "pod", pod.manifest)
    for name, manifest in session.user_pods.rendered.items():
        yield _struct(name, "pod", json.loads(json.dumps(manifest, default=str)))


def _static_pod_statuses(session: ResourceContext) -> Iterator[Item]:
    for name, error in session.static_pods.pull_errors.items():
        waiting = {"name": name, "state": {"waiting": {"reason": "ErrImagePull", "message": error}}}
        pending = {"phase": "Pending", "containerStatuses": [waiting]}
        yield _struct(f"kube-system/{name}-{session.hostname}", "podStatus", pending)
    for container in session.containers if session.kubelet.running else ():
        status = container.pod_status
        # A kubelet that cannot replace the mirror pod reports that pod's start time.
        if session.frozen and (start_time := session.frozen.start_time(container.pod.name, session.hostname)):
            status["startTime"] = start_time
        yield _struct(f"kube-system/{container.pod.name}-{session.hostname}", "podStatus", status)


def _bootstrap_manifests_config(session: ResourceContext) -> Iterator[Item]:
    if _is_control_plane(session):
        cni = session.settings.cni
        proto = base.message((1, session.settings.endpoint_url), (11, cni == "flannel"), (21, cni))
        yield Item("manifests", proto, json.dumps({"server": session.settings.endpoint_url, "cniName": cni}))


def _manifests(session: ResourceContext) -> Iterator[Item]:
    for name, objects in manifests(session).items():
        spec = specs.ManifestSpec()
        for obj in objects:
            ParseDict(obj, spec.items.add().object)
        yield Item(name, spec.SerializeToString(deterministic=True), json.dumps(objects))


def _extra_manifests_config(session: ResourceContext) -> Iterator[Item]:
    if has_manifests(session):
        spec = ExtraManifestsConfigSpec(extra_manifests=session.extra_manifests.declared)
        yield Item("extra-manifests", spec.SerializeToString(), MessageToJson(spec))


def _manifest_status(session: ResourceContext) -> Iterator[Item]:
    if applied := session.extra_manifests.applied:
        yield Item("manifests", base.message(*((1, key) for key in applied)), json.dumps({"manifestsApplied": applied}))


def _control_plane_kind(name: str, items: _Items, *, sensitive: bool = False, since: int = 0) -> ResourceType:
    return ResourceType(f"{name}.kubernetes.talos.dev", "controlplane", (), items, sensitive=sensitive, since=since)


def _later_sensitive(kind: ResourceType) -> ResourceType:
    return kind if kind.sensitive else replace(kind, sensitive=True, sensitive_since=releases.SENSITIVE_PODS)


COMPONENTS = {
    app: _later_sensitive(_control_plane_kind(name, _component(app), sensitive=app == API_SERVER))
    for app, name in _TYPES.items()
}
CONFIG_FILES = (
    _later_sensitive(
        _control_plane_kind("AdmissionControlConfigs", _config_file("admission-control", "admissionControl"))
    ),
    _control_plane_kind("AuditPolicyConfigs", _config_file("audit-policy", "auditPolicy"), sensitive=True),
    _control_plane_kind("AuthorizationConfigs", _config_file("authorization", "authorizationConfig"), sensitive=True),
    _control_plane_kind("AuthenticationConfigs", _authentication_config, sensitive=True, since=releases.FINAL_CONFIGS),
)
ROOT_SECRETS = ResourceType("KubernetesRootSecrets.secrets.talos.dev", "secrets", (), _root_secrets, sensitive=True)
ISSUED_SECRETS = ResourceType("KubernetesSecrets.secrets.talos.dev", "secrets", (), _issued_secrets, sensitive=True)
RENDERED_PODS = _later_sensitive(ResourceType("StaticPods.kubernetes.talos.dev", "k8s", (), _static_pods))
MANIFESTS = _later_sensitive(_control_plane_kind("Manifests", _manifests))
EXTRA_MANIFESTS = _later_sensitive(_control_plane_kind("ExtraManifestsConfigs", _extra_manifests_config))
KUBELET_INPUTS = (
    ResourceType("KubeletConfigs.kubernetes.talos.dev", "k8s", (), _kubelet_config, sensitive=True),
    ResourceType("KubeletSpecs.kubernetes.talos.dev", "k8s", (), _kubelet_spec, sensitive=True),
    ResourceType("KubeletSecrets.secrets.talos.dev", "secrets", (), _kubelet_secrets, sensitive=True),
)
KUBERNETES: tuple[ResourceType, ...] = (
    *COMPONENTS.values(),
    *CONFIG_FILES,
    *KUBELET_INPUTS,
    ROOT_SECRETS,
    ISSUED_SECRETS,
    RENDERED_PODS,
    ResourceType("Nodenames.kubernetes.talos.dev", "k8s", (), _nodename, columns=(("Nodename", "{.nodename}"),)),
    ResourceType("StaticPodStatuses.kubernetes.talos.dev", "k8s", ("podstatus",), _static_pod_statuses),
    MANIFESTS,
    EXTRA_MANIFESTS,
    _control_plane_kind("ManifestStatuses", _manifest_status),
    _later_sensitive(_control_plane_kind("BootstrapManifestsConfigs", _bootstrap_manifests_config)),
)
