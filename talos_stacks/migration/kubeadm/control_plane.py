"""Convert the settings of the API server, the controller manager, the scheduler, etcd and the cloud provider."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.machinery.releases.versions import Version
from talos_stacks.migration.kubeadm import encryption
from talos_stacks.migration.kubeadm.components import (
    ComponentConverter,
    FlagHandlers,
    convert_argument,
    reject_conflicting_subnet,
)
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import (
    ADMISSION,
    CONTROL_PLANES,
    NODES,
    OVERLAP,
    ConversionBuilder,
)
from talos_stacks.migration.kubeadm.nodes import control_plane_addresses
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.kubeadm.static_pods import MACHINE_ADDRESS, METRICS_FLAG, default_arguments, is_local_proxy
from talos_stacks.migration.yaml_writer import Expression, literal

_OIDC = {
    "oidc-issuer-url": "issuer",
    "oidc-client-id": "clientId",
    "oidc-username-claim": "usernameClaim",
    "oidc-username-prefix": "usernamePrefix",
    "oidc-groups-claim": "groupsClaim",
    "oidc-groups-prefix": "groupsPrefix",
}
_FILES = ("audit-policy-file", "audit-log-path", "admission-control-config-file", "encryption-provider-config")
"""Flags that name a file whose path, and sometimes content, is chosen by Talos."""
_ADMISSION = ("cluster", "apiServer", "admissionControl")
_POD_SECURITY = "PodSecurity"
_CLOUD_PATH = ("cluster", "externalCloudProvider", "enabled")
_ETCD_DATA_DIR = "/var/lib/etcd"
_FLEX_FLAG = "flex-volume-plugin-dir"
_FLEX_DEFAULT = "/usr/libexec/kubernetes/kubelet-plugins/volume/exec"
_SCHEDULER_FIELDS_SET_BY_TALOS = frozenset({"apiVersion", "kind", "clientConnection"})
_STACKING_HINT = (
    "take a snapshot, then turn one member at a time into kubeadm's static pod, with the same CA and data"
    " (docs/how-to/migrate-from-kubeadm.md#etcd-under-systemd)"
)


def convert_api_server(existing: SourceCluster, talos: Version, out: ConversionBuilder) -> None:
    running = existing.effective_settings("apiServer", out)
    arguments = running.arguments
    special: FlagHandlers = {
        **dict.fromkeys((*_OIDC, "service-account-issuer", "api-audiences", "secure-port"), lambda _: None),
        "audit-policy-file": lambda values: _convert_audit_policy(existing, values[0], out),
        "audit-log-path": lambda values: out.change(
            values[0].location, values[0].value, "Talos writes its audit log to /var/log/audit/kube/kube-apiserver.log"
        ),
        "admission-control-config-file": lambda values: _convert_admission(existing, values[0], out),
        "encryption-provider-config": lambda values: encryption.convert(existing, values[0], talos, out),
        "etcd-servers": lambda values: check_etcd_servers(values[0], out),
        "tls-min-version": lambda values: out.change(
            values[0].location, values[0].value, "Talos sets this itself: TLS 1.2 up to Talos 1.13, then TLS 1.3"
        ),
        "service-cluster-ip-range": lambda values: reject_conflicting_subnet(
            values[0], "networking.serviceSubnet", out
        ),
    }
    _convert_issuer(existing, arguments, out)
    _disable_pod_security(existing, arguments, out)
    if "encryption-provider-config" not in arguments:
        encryption.disable(existing, talos, out)
    _convert_oidc(arguments, out)
    if port := arguments.get("secure-port"):
        number = int(port[0].value) if port[0].value.isdecimal() else port[0].value
        path = ("cluster", "controlPlane", "localAPIServerPort")
        out.copy(port[0].location, port[0].value, CONTROL_PLANES, path, number)
    replaced = {argument.value for name in _FILES for argument in arguments.get(name, ())}
    ComponentConverter(running, out, special, frozenset(replaced)).convert()
    _report_changed_defaults(existing, arguments, out)


def _convert_issuer(
    existing: SourceCluster, arguments: Mapping[str, tuple[Argument, ...]], out: ConversionBuilder
) -> None:
    """Make the kubeadm and Talos API servers issue the same service account tokens and accept each other's."""
    config = existing.configuration
    location = config.location("networking", "dnsDomain")
    (default_issuer,) = default_arguments("apiServer", config)["service-account-issuer"]
    issuers = arguments.get("service-account-issuer", (Argument("service-account-issuer", default_issuer, location),))
    why = (
        "kubeadm's issuer and audiences. Without them, the Talos and kubeadm API servers reject each other's tokens.",
        "They can stay permanently. Changing the issuer invalidates all existing tokens.",
    )
    convert_argument("apiServer", issuers, out, *why)
    # api-audiences defaults to the issuers.
    default = (Argument("api-audiences", ",".join(issuer.value for issuer in issuers), issuers[0].location),)
    convert_argument("apiServer", arguments.get("api-audiences", default), out)


def _disable_pod_security(
    existing: SourceCluster, arguments: Mapping[str, tuple[Argument, ...]], out: ConversionBuilder
) -> None:
    """Remove Talos's PodSecurity policy, which only some of the API servers would enforce."""
    argument = "admission-control-config-file"
    location = existing.configuration.location("apiServer", "extraArgs", argument)
    admission = existing.first("AdmissionConfiguration") if argument in arguments else None
    if admission and any(plugin.get("name") == _POD_SECURITY for plugin in admission.value.get("plugins") or ()):
        note = "The cluster has its own PodSecurity configuration, which would otherwise be merged with Talos's."
        out.patch(ADMISSION, _ADMISSION, [{"name": _POD_SECURITY, "$patch": "delete"}], note)
        return
    why = (
        "The kubeadm API servers admit privileged pods in every namespace. Talos's policy would reject them outside",
        "kube-system, on some API servers only. Remove this after the last kubeadm control plane is gone and the",
        "namespaces that need it are labeled pod-security.kubernetes.io/enforce: privileged.",
    )
    out.patch(OVERLAP, _ADMISSION, [{"name": _POD_SECURITY, "$patch": "delete"}], *why)
    out.change(location, "", f"Talos's {_POD_SECURITY} policy is disabled until the last kubeadm control plane is gone")


def _convert_oidc(arguments: Mapping[str, tuple[Argument, ...]], out: ConversionBuilder) -> None:
    by_key = {key: arguments[name][0] for name, key in _OIDC.items() if name in arguments}
    for key, argument in by_key.items():
        out.stack.setdefault("apiServer", {}).setdefault("oidc", {})[key] = argument.value
        out.carry(argument.location, argument.value, f"apiServer.oidc.{key} in the stack file")


def check_etcd_servers(argument: Argument, out: ConversionBuilder) -> None:
    """Reject an external etcd, which may appear only in the manifest. Talos also uses the local member."""
    if any(url.partition("://")[2] not in ("[::1]:2379", "localhost:2379") for url in argument.value.split(",")):
        message = "is an external etcd, but Talos can join only a stacked etcd"
        out.reject(argument.location, argument.value, message, "move etcd onto the control plane nodes first")


def _convert_audit_policy(existing: SourceCluster, argument: Argument, out: ConversionBuilder) -> None:
    policy = existing.document("audit.k8s.io/Policy", argument, "apiServer.audit-policy-file", out)
    if policy is not None:
        out.copy(argument.location, argument.value, CONTROL_PLANES, ("cluster", "apiServer", "auditPolicy"), policy)


def _convert_admission(existing: SourceCluster, argument: Argument, out: ConversionBuilder) -> None:
    name = "apiServer.admission-control-config-file"
    admission = existing.document("AdmissionConfiguration", argument, name, out)
    plugins: list[dict[str, Any]] = list((admission or {}).get("plugins") or ())
    for plugin in plugins:
        if "configuration" not in plugin:
            message = f"refers to another file for the configuration of {plugin.get('name')}"
            hint = "inline it under `configuration`, or waive this to drop the plugin's configuration"
            out.reject(argument.location, argument.value, message, hint, f"{name}.{plugin.get('name')}")
    inline = [
        {"name": plugin["name"], "configuration": plugin["configuration"]}
        for plugin in plugins
        if "configuration" in plugin
    ]
    if inline:
        out.copy(argument.location, argument.value, CONTROL_PLANES, _ADMISSION, inline)


def _report_changed_defaults(
    existing: SourceCluster, arguments: Mapping[str, tuple[Argument, ...]], out: ConversionBuilder
) -> None:
    config = existing.configuration
    if "anonymous-auth" not in arguments:
        why = "defaults to false on Talos, so anonymous health checks fail; authenticate them, or use TCP checks"
        out.change(config.location("apiServer", "extraArgs", "anonymous-auth"), "", why)
    if "audit-policy-file" not in arguments:
        why = "Talos logs the metadata of every request to /var/log/audit/kube on the control plane nodes"
        out.change(config.location("apiServer", "extraArgs", "audit-policy-file"), "", why)


def convert_control_plane(existing: SourceCluster, out: ConversionBuilder) -> None:
    """Convert all control plane components except the API server, and report any other static pods."""
    _convert_controller_manager(existing, out)
    scheduler = existing.effective_settings("scheduler", out)
    special: FlagHandlers = {"config": lambda arguments: _convert_scheduler_config(existing, arguments[0], out)}
    replaced = frozenset(argument.value for argument in scheduler.arguments.get("config", ()))
    ComponentConverter(scheduler, out, special, replaced).convert()
    _convert_etcd(existing, out)
    for pod in existing.other_pods:
        why = "is removed with its machine; if it holds the endpoint's address, keep it until network.vip takes over"
        if is_local_proxy(pod):
            why = "is removed with its machine; Talos nodes reach the API through KubePrism"
        out.change(pod.location("metadata", "name"), (pod.value.get("metadata") or {}).get("name"), why)


def convert_cloud_provider(argument: Argument, out: ConversionBuilder) -> None:
    """Enable Talos's support for an external cloud provider. Reject an in-tree provider."""
    if not argument.value:
        return
    if argument.value != "external":
        message = "is an in-tree cloud provider, which Kubernetes no longer supports"
        out.reject(argument.location, argument.value, message, "migrate to the external cloud provider first")
        return
    note = "New nodes wait for the cloud controller manager, which already runs in the cluster."
    out.copy(argument.location, argument.value, NODES, _CLOUD_PATH, True, note)


def _convert_controller_manager(existing: SourceCluster, out: ConversionBuilder) -> None:
    config = existing.configuration
    running = existing.effective_settings("controllerManager", out)
    special: FlagHandlers = {
        "cloud-provider": lambda arguments: convert_cloud_provider(arguments[0], out),
        "cluster-cidr": lambda arguments: reject_conflicting_subnet(arguments[0], "networking.podSubnet", out),
        "service-cluster-ip-range": lambda arguments: reject_conflicting_subnet(
            arguments[0], "networking.serviceSubnet", out
        ),
    }
    if [argument.value for argument in running.arguments.get(_FLEX_FLAG, ())] == [_FLEX_DEFAULT]:
        special = {**special, _FLEX_FLAG: lambda arguments: _report_flex_default(arguments[0], out)}
    ComponentConverter(running, out, special).convert()
    if "cluster-name" not in running.arguments and config.cluster_name != "kubernetes":
        name = Argument("cluster-name", config.cluster_name, config.location("clusterName"))
        convert_argument("controllerManager", (name,), out, "The cloud controller uses this in load balancer names.")
    if "controllers" not in running.arguments:
        why = "Talos runs no bootstrapsigner, so `kubeadm join` cannot use cluster-info once a Talos node is the leader"
        out.change(config.location("controllerManager", "extraArgs", "controllers"), "", why)


def _report_flex_default(argument: Argument, out: ConversionBuilder) -> None:
    out.carry(argument.location, argument.value, "is the controller manager's default and needs no patch")


def _convert_scheduler_config(existing: SourceCluster, argument: Argument, out: ConversionBuilder) -> None:
    document = existing.document("KubeSchedulerConfiguration", argument, "scheduler.config", out)
    if document is not None:
        config = {key: value for key, value in document.items() if key not in _SCHEDULER_FIELDS_SET_BY_TALOS}
        out.copy(argument.location, argument.value, CONTROL_PLANES, ("cluster", "scheduler", "config"), config)


def reject_external_etcd(existing: SourceCluster, out: ConversionBuilder) -> None:
    config = existing.configuration
    if config.external_etcd:
        message = "is an external etcd, but Talos can join only a stacked etcd"
        hint = "move etcd onto the control plane nodes first, or restore a snapshot of it in a new cluster"
        if _is_on_control_planes(existing):
            message = "runs on the control plane nodes, but as a service that kubeadm does not manage"
            hint = _STACKING_HINT
        out.reject(config.location("etcd", "external"), ", ".join(config.external_endpoints), message, hint)


def _is_on_control_planes(existing: SourceCluster) -> bool:
    """Return whether every external etcd member has an API server's address. Kubespray lists those in certSANs."""
    config = existing.configuration
    addresses = control_plane_addresses(existing) or set(config.cert_sans)
    hosts = {url.partition("://")[2].rpartition(":")[0].strip("[]") for url in config.external_endpoints}
    return bool(hosts) and hosts <= addresses


def _convert_etcd(existing: SourceCluster, out: ConversionBuilder) -> None:
    config = existing.configuration
    if config.external_etcd:
        reject_external_etcd(existing, out)
        return
    special: FlagHandlers = {
        "data-dir": lambda arguments: _report_data_dir(arguments[0], out),
        "cipher-suites": lambda arguments: _drop_cipher_suites(arguments[0], out),
        METRICS_FLAG: lambda arguments: _convert_metrics_urls(arguments, out),
    }
    ComponentConverter(existing.effective_settings("etcd", out), out, special).convert()
    notes: Mapping[str, str] = {
        "dataDir": f"Talos always uses {_ETCD_DATA_DIR}",
        "serverCertSANs": "Talos issues each member a certificate for its own names and addresses",
        "peerCertSANs": "Talos issues each member a certificate for its own names and addresses",
        "imageRepository": "Talos uses its own etcd image",
        "imageTag": "Talos uses its own etcd image; check that it has this minor version or the next",
    }
    for field, why in notes.items():
        value = config.value("etcd", "local", field)
        if value and value != _ETCD_DATA_DIR:
            out.change(config.location("etcd", "local", field), value, why)


def _report_data_dir(argument: Argument, out: ConversionBuilder) -> None:
    out.change(argument.location, argument.value, f"Talos always uses {_ETCD_DATA_DIR}")


def _drop_cipher_suites(argument: Argument, out: ConversionBuilder) -> None:
    out.change(argument.location, argument.value, "dropped because Talos chooses them, and etcd would not start")


def _convert_metrics_urls(arguments: tuple[Argument, ...], out: ConversionBuilder) -> None:
    """Give each node its own address, because etcd exits if it cannot listen on one."""
    last = arguments[-1]
    if not MACHINE_ADDRESS.search(last.value):
        convert_argument("etcd", arguments, out)
        return
    urls = dict.fromkeys(MACHINE_ADDRESS.sub("{}", url) for url in last.value.split(","))
    template = " ~ node.address ~ ".join(map(literal, ",".join(urls).split("{}")))
    path, listen = ("cluster", "etcd", "extraArgs", METRICS_FLAG), Expression(f"({template})")
    out.copy(last.location, last.value, CONTROL_PLANES, path, listen, remark="with each node's own address")
