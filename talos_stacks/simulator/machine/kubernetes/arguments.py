"""The arguments that Talos passes to the control plane components. ``extraArgs`` override them."""

import ipaddress
from collections.abc import Mapping
from pathlib import PurePosixPath

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.flags import extra_flags
from talos_stacks.simulator.machine.kubernetes import audit
from talos_stacks.simulator.machine.kubernetes.files import ComponentFiles
from talos_stacks.simulator.machine.services.etcd_process import client_url
from talos_stacks.simulator.machine.services.kubelet import node_ips

NODE_MONITOR_ARGUMENTS = {"node-monitor-grace-period": "25s", "node-monitor-period": "1s"}
"""Mark a Node as unreachable sooner than the default 50 s, but late enough to tolerate a busy host."""
Arguments = list[tuple[str, str]]
"""Flags with their values. A flag with several values is repeated."""
_FILE_ARGUMENTS = ("audit-policy-file", "audit-log-path", "admission-control-config-file", "authentication-config")
"""Arguments that name files that a simulated machine does not have."""


def api_server(session: BootContext, files: ComponentFiles) -> Arguments:
    """Return the arguments of kube-apiserver."""
    settings, etcd = session.settings, session.machine.directory / "etcd-pki"
    defaults: dict[str, str | tuple[str, ...]] = {
        "advertise-address": next(iter(node_ips(session)), ""),
        "allow-privileged": "true",
        "api-audiences": settings.token_audiences,
        "authorization-mode": "Node,RBAC",
        "bind-address": session.address,
        "client-ca-file": files("accepted-cas.crt"),
        "enable-admission-plugins": "NodeRestriction",
        "enable-bootstrap-token-auth": "true",
        "etcd-cafile": str(etcd / "ca.crt"),
        "etcd-certfile": str(etcd / "client.crt"),
        "etcd-keyfile": str(etcd / "client.key"),
        "etcd-servers": client_url(session.address),
        "kubelet-client-certificate": files("kubelet-client.crt"),
        "kubelet-client-key": files("kubelet-client.key"),
        "kubelet-preferred-address-types": "InternalIP,ExternalIP,Hostname",
        "profiling": "false",
        "proxy-client-cert-file": files("front-client.crt"),
        "proxy-client-key-file": files("front-client.key"),
        "requestheader-allowed-names": "front-proxy-client",
        "requestheader-client-ca-file": files("front-ca.crt"),
        "requestheader-extra-headers-prefix": "X-Remote-Extra-",
        "requestheader-group-headers": "X-Remote-Group",
        "requestheader-username-headers": "X-Remote-User",
        "secure-port": str(KUBERNETES_API_PORT),
        "service-account-issuer": settings.token_issuers,
        "service-account-key-file": files("accepted-service-account.keys"),
        "service-account-signing-key-file": files("service-account.key"),
        "service-cluster-ip-range": ",".join(session.settings.service_subnets),
        "tls-cert-file": files("server.crt"),
        "tls-private-key-file": files("server.key"),
        "shutdown-delay-duration": "0s",
    }
    if files.has("encryption.json"):
        defaults["encryption-provider-config"] = files("encryption.json")
    if authentication := settings.document("KubeAuthenticationConfig"):
        defaults["authentication-config"] = files.write_authentication(section(authentication.get("configuration")))
    else:
        defaults["anonymous-auth"] = "false"
    if policy := audit.custom_policy(settings):
        defaults["audit-policy-file"] = files.write_audit_policy(policy)
        defaults["audit-log-path"] = str(audit.log_file(session.machine.directory))
    if ipaddress.ip_address(session.address).is_loopback:
        defaults["endpoint-reconciler-type"] = "none"  # the kubernetes Service cannot have a loopback endpoint
    return _with_extra_args(defaults, session, "apiServer")


def controller_manager(session: BootContext, files: ComponentFiles) -> Arguments:
    """Return the arguments of kube-controller-manager."""
    kubeconfig = files("kube-controller-manager.kubeconfig")
    masks = session.settings.node_cidr_masks
    defaults = {
        "allocate-node-cidrs": "true",
        "authentication-kubeconfig": kubeconfig,
        "authorization-kubeconfig": kubeconfig,
        "bind-address": session.address,
        "cluster-cidr": ",".join(session.settings.pod_subnets),
        "cluster-signing-cert-file": files("ca.crt"),
        "cluster-signing-key-file": files("ca.key"),
        "configure-cloud-routes": "false",
        "controllers": "*,tokencleaner",
        "kubeconfig": kubeconfig,
        "leader-elect": "true",
        **{f"node-cidr-mask-size-{family}": str(masks[family]) for family in masks.keys() & _pod_families(session)},
        **NODE_MONITOR_ARGUMENTS,
        "profiling": "false",
        "root-ca-file": files("ca.crt"),  # only the issuing CA (render_secrets_static_pod.go)
        "service-account-private-key-file": files("service-account.key"),
        "service-cluster-ip-range": ",".join(session.settings.service_subnets),
        "use-service-account-credentials": "true",
    }
    return _with_extra_args(defaults, session, "controllerManager")


def scheduler(session: BootContext, files: ComponentFiles) -> Arguments:
    """Return the arguments of kube-scheduler."""
    kubeconfig = files("kube-scheduler.kubeconfig")
    defaults = {
        "authentication-kubeconfig": kubeconfig,
        "authorization-kubeconfig": kubeconfig,
        "bind-address": session.address,
        "kubeconfig": kubeconfig,
        "leader-elect": "true",
        "profiling": "false",
    }
    return _with_extra_args(defaults, session, "scheduler")


def _pod_families(session: BootContext) -> set[str]:
    """Return the IP families of the pod CIDRs. The controller manager rejects a mask size for any other."""
    return {f"ipv{ipaddress.ip_network(subnet, strict=False).version}" for subnet in session.settings.pod_subnets}


def _with_extra_args(defaults: Mapping[str, str | tuple[str, ...]], session: BootContext, component: str) -> Arguments:
    configured = session.settings.component(component)
    # The lab has no volumes. A flag that names a file outside them stays, and fails as it would on Talos.
    mounts = [str(volume.get("mountPath")) for volume in configured.get("extraVolumes") or ()]
    extra = [
        (flag, value)
        for flag, value in extra_flags(configured)
        if flag not in (*_FILE_ARGUMENTS, "bind-address") and not any(map(PurePosixPath(value).is_relative_to, mounts))
    ]
    overridden = {flag for flag, _ in extra}
    arguments: Arguments = []
    for flag, values in defaults.items():
        if flag not in overridden:
            arguments += [(flag, value) for value in ([values] if isinstance(values, str) else values)]
    return [*arguments, *extra]
