"""The files and arguments that Talos gives to the control plane components."""

import base64
import ipaddress
import json
import shutil
from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.machinery import KeyPair, kubeconfig_of
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import Document, decode_ca, section
from talos_stacks.simulator.machine.flags import extra_flags
from talos_stacks.simulator.machine.pki import CertKeyPair
from talos_stacks.simulator.machine.services.endpoints import api_server_certificate
from talos_stacks.simulator.machine.services.etcd_member import client_url
from talos_stacks.simulator.machine.services.kubelet import node_ips
from talos_stacks.simulator.machine.settings import Settings

LOG_ON_TALOS = "/var/log/audit/kube/kube-apiserver.log"
_DEFAULT_RULES = [{"level": "Metadata"}]

NODE_MONITOR_ARGUMENTS = {"node-monitor-grace-period": "25s", "node-monitor-period": "1s"}
"""Mark a Node as unreachable sooner than the default 50 s, but late enough to tolerate a busy host."""
Arguments = list[tuple[str, str]]
"""Flags with their values. A flag with several values is repeated."""
_FILE_ARGUMENTS = ("audit-policy-file", "audit-log-path", "admission-control-config-file", "authentication-config")
"""Arguments that name files that a simulated machine does not have."""


class ComponentFiles:
    """A folder with the components' certificates, keys and configuration files, which only its owner can read."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def __call__(self, name: str) -> str:
        return str(self._folder / name)

    def remove(self) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)

    def write(self, session: BootContext) -> None:
        self.remove()
        self._folder.mkdir(parents=True, mode=0o700)
        settings = session.settings
        ca, cluster = settings.kubernetes_ca, settings.cluster
        front = decode_ca(cluster.get("aggregatorCA"))
        self._write_pair("ca", CertKeyPair(ca.crt, ca.key))
        self._write("accepted-cas.crt", settings.accepted_kubernetes_cas)
        self._write_pair("server", api_server_certificate(session))
        kubelet = ca.issue("apiserver-kubelet-client", [CLIENT_AUTH], organization="system:masters")
        self._write_pair("kubelet-client", kubelet)
        self._write("front-ca.crt", front.crt)
        self._write_pair("front-client", front.issue("front-proxy-client", [CLIENT_AUTH]))
        issuing_key = base64.b64decode(str(section(cluster.get("serviceAccount")).get("key", "")))
        self._write("service-account.key", issuing_key)
        accepted_keys = [key.encode() for key in settings.accepted_token_keys]
        self._write("accepted-service-account.keys", b"\n".join([issuing_key, *accepted_keys]))
        server = f"https://{format_host_port(session.address, KUBERNETES_API_PORT)}"
        for name in ("kube-controller-manager", "kube-scheduler"):
            pair = ca.issue(f"system:{name}", [CLIENT_AUTH])
            client = KeyPair(pair.crt.decode(), pair.key.decode())
            kubeconfig = kubeconfig_of("local", server, settings.accepted_kubernetes_cas.decode(), client)
            self._write(f"{name}.kubeconfig", kubeconfig.encode())

    def encrypt(self, configuration: str) -> None:
        if configuration:
            self._write("encryption.json", configuration.encode())

    def write_audit_policy(self, policy: Document) -> str:
        self._write("audit-policy.json", json.dumps(policy).encode())
        return self("audit-policy.json")

    def write_authentication(self, configuration: Document) -> str:
        """Write the API server's AuthenticationConfiguration, and return its path."""
        head = {"apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "AuthenticationConfiguration"}
        self._write("authentication.json", json.dumps({**configuration, **head}).encode())
        return self("authentication.json")

    def has(self, name: str) -> bool:
        return (self._folder / name).exists()

    def _write_pair(self, name: str, pair: CertKeyPair) -> None:
        self._write(f"{name}.crt", pair.crt)
        self._write(f"{name}.key", pair.key)

    def _write(self, name: str, data: bytes) -> None:
        (self._folder / name).touch(mode=0o600)
        (self._folder / name).write_bytes(data)


def custom_policy(settings: Settings) -> Document:
    """Return the configured audit policy. Empty for Talos's default one, which the lab omits to save CPU."""
    policy = section(settings.component("apiServer").get("auditPolicy"))
    return {} if policy.get("rules") == _DEFAULT_RULES else policy


def log_file(directory: Path) -> Path:
    return directory / "kube-apiserver.audit"


def api_server(session: BootContext, files: ComponentFiles) -> Arguments:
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
    if policy := custom_policy(settings):
        defaults["audit-policy-file"] = files.write_audit_policy(policy)
        defaults["audit-log-path"] = str(log_file(session.machine.directory))
    if ipaddress.ip_address(session.address).is_loopback:
        defaults["endpoint-reconciler-type"] = "none"  # the kubernetes Service cannot have a loopback endpoint
    return _with_extra_args(defaults, session, "apiServer")


def controller_manager(session: BootContext, files: ComponentFiles) -> Arguments:
    kubeconfig = files("kube-controller-manager.kubeconfig")
    masks = session.settings.node_cidr_masks
    has_bundle = releases.minor(session.entry.version) >= releases.ROOT_CA_BUNDLE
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
        "root-ca-file": files("accepted-cas.crt" if has_bundle else "ca.crt"),
        "service-account-private-key-file": files("service-account.key"),
        "service-cluster-ip-range": ",".join(session.settings.service_subnets),
        "use-service-account-credentials": "true",
    }
    return _with_extra_args(defaults, session, "controllerManager")


def scheduler(session: BootContext, files: ComponentFiles) -> Arguments:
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
