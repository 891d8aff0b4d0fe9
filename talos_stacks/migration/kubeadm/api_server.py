"""The API server: who issues tokens, who may log in, what is admitted and logged."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.migration.kubeadm import encryption
from talos_stacks.migration.kubeadm.components import Carrier, Special, carry_argument, contradicts
from talos_stacks.migration.kubeadm.configuration import Argument
from talos_stacks.migration.kubeadm.conversion_report import ADMISSION, CONTROL_PLANES, OVERLAP, Transcript
from talos_stacks.migration.kubeadm.defaults import own_arguments
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.versions import Version

_OIDC = {
    "oidc-issuer-url": "issuer",
    "oidc-client-id": "clientId",
    "oidc-username-claim": "usernameClaim",
    "oidc-username-prefix": "usernamePrefix",
    "oidc-groups-claim": "groupsClaim",
    "oidc-groups-prefix": "groupsPrefix",
}
_FILES = ("audit-policy-file", "audit-log-path", "admission-control-config-file", "encryption-provider-config")
"""Arguments with files whose place Talos decides, and perhaps their contents."""
_ADMISSION = ("cluster", "apiServer", "admissionControl")
_POD_SECURITY = "PodSecurity"


def api_server(existing: Existing, talos: Version, out: Transcript) -> None:
    """Carry the API server over."""
    running = existing.running("apiServer", out)
    arguments = running.arguments
    special: Special = {
        **dict.fromkeys((*_OIDC, "service-account-issuer", "api-audiences", "secure-port"), lambda _: None),
        "audit-policy-file": lambda given: _audit_policy(existing, given[0], out),
        "audit-log-path": lambda given: out.change(
            given[0].place, given[0].value, "Talos writes its audit log to /var/log/audit/kube/kube-apiserver.log"
        ),
        "admission-control-config-file": lambda given: _admission(existing, given[0], out),
        "encryption-provider-config": lambda given: encryption.carry(existing, given[0], talos, out),
        "etcd-servers": lambda given: etcd_servers(given[0], out),
        "tls-min-version": lambda given: out.change(
            given[0].place, given[0].value, "is Talos's to set: TLS 1.2 up to its release 1.13, then 1.3"
        ),
        "service-cluster-ip-range": lambda given: contradicts(given[0], "networking.serviceSubnet", out),
    }
    _issuer(existing, arguments, out)
    _pod_security(existing, arguments, out)
    if "encryption-provider-config" not in arguments:
        encryption.none(existing, talos, out)
    _oidc(arguments, out)
    if port := arguments.get("secure-port"):
        number = int(port[0].value) if port[0].value.isdecimal() else port[0].value
        out.patch(CONTROL_PLANES, ("cluster", "controlPlane", "localAPIServerPort"), number)
        out.carry(port[0].place, port[0].value, "cluster.controlPlane.localAPIServerPort")
    replaced = {each.value for name in _FILES for each in arguments.get(name, ())}
    Carrier(running, out, special, frozenset(replaced)).carry()
    _otherwise(existing, arguments, out)


def _issuer(existing: Existing, arguments: Mapping[str, tuple[Argument, ...]], out: Transcript) -> None:
    """Let both kinds of API servers issue the same tokens, and take those of each other."""
    given = existing.configuration
    place = given.place("networking", "dnsDomain")
    (own,) = own_arguments("apiServer", given)["service-account-issuer"]
    issuers = arguments.get("service-account-issuer", (Argument("service-account-issuer", own, place),))
    why = (
        "kubeadm's issuer and audiences: without them Talos's API servers refuse the tokens of kubeadm's, and these",
        "theirs. They can stay for good; another issuer makes every token from before invalid.",
    )
    carry_argument("apiServer", issuers, out, *why)
    # Without audiences of their own, API servers take their issuers.
    default = (Argument("api-audiences", ",".join(each.value for each in issuers), issuers[0].place),)
    carry_argument("apiServer", arguments.get("api-audiences", default), out)


def _pod_security(existing: Existing, arguments: Mapping[str, tuple[Argument, ...]], out: Transcript) -> None:
    """Take Talos's own policy for pods away, which only some of the API servers would have."""
    argument = "admission-control-config-file"
    place = existing.configuration.place("apiServer", "extraArgs", argument)
    found = existing.one("AdmissionConfiguration") if argument in arguments else None
    if found and any(each.get("name") == _POD_SECURITY for each in found.value.get("plugins") or ()):
        note = "The cluster has a policy for pods of its own, which would be mixed with Talos's."
        out.patch(ADMISSION, _ADMISSION, [{"name": _POD_SECURITY, "$patch": "delete"}], note)
        return
    why = (
        "kubeadm's API servers admit privileged pods everywhere; Talos's own policy would refuse them outside of",
        "kube-system, on some API servers only. This goes when the last kubeadm control plane is gone and the",
        "namespaces that need it are labelled pod-security.kubernetes.io/enforce: privileged.",
    )
    out.patch(OVERLAP, _ADMISSION, [{"name": _POD_SECURITY, "$patch": "delete"}], *why)
    out.change(place, "", f"Talos's own {_POD_SECURITY} is off until the last kubeadm control plane is gone")


def _oidc(arguments: Mapping[str, tuple[Argument, ...]], out: Transcript) -> None:
    given = {key: arguments[name][0] for name, key in _OIDC.items() if name in arguments}
    for key, argument in given.items():
        out.stack.setdefault("apiServer", {}).setdefault("oidc", {})[key] = argument.value
        out.carry(argument.place, argument.value, f"apiServer.oidc.{key} of the stack file")


def etcd_servers(argument: Argument, out: Transcript) -> None:
    """Refuse an etcd elsewhere, which only the manifest may name; that of the machine itself is Talos's too."""
    if any(each.partition("://")[2] not in ("[::1]:2379", "localhost:2379") for each in argument.value.split(",")):
        message = "is an etcd that does not run beside the API server, and Talos can join no other"
        out.refuse(argument.place, argument.value, message, "move it onto the control planes first")


def _audit_policy(existing: Existing, argument: Argument, out: Transcript) -> None:
    policy = existing.document("audit.k8s.io/Policy", argument, "apiServer.audit-policy-file", out)
    if policy is not None:
        out.patch(CONTROL_PLANES, ("cluster", "apiServer", "auditPolicy"), policy)
        out.carry(argument.place, argument.value, "cluster.apiServer.auditPolicy")


def _admission(existing: Existing, argument: Argument, out: Transcript) -> None:
    name = "apiServer.admission-control-config-file"
    found = existing.document("AdmissionConfiguration", argument, name, out)
    plugins: list[dict[str, Any]] = list((found or {}).get("plugins") or ())
    for plugin in plugins:
        if "configuration" not in plugin:
            message = f"has the configuration of {plugin.get('name')} in yet another file"
            cure = "write it into this one, below configuration, or waive it to leave it out"
            out.refuse(argument.place, argument.value, message, cure, f"{name}.{plugin.get('name')}")
    kept = [
        {"name": each["name"], "configuration": each["configuration"]} for each in plugins if "configuration" in each
    ]
    if kept:
        out.patch(CONTROL_PLANES, _ADMISSION, kept)
        out.carry(argument.place, argument.value, "cluster.apiServer.admissionControl")


def _otherwise(existing: Existing, arguments: Mapping[str, tuple[Argument, ...]], out: Transcript) -> None:
    """Say what nobody has set, and what Talos has other defaults of."""
    given = existing.configuration
    if "anonymous-auth" not in arguments:
        why = "is false on Talos: health checks without an identity are refused; let load balancers check TCP only"
        out.change(given.place("apiServer", "extraArgs", "anonymous-auth"), "", why)
    if "audit-policy-file" not in arguments:
        why = "Talos logs the metadata of every request, below /var/log/audit/kube on the control planes"
        out.change(given.place("apiServer", "extraArgs", "audit-policy-file"), "", why)
