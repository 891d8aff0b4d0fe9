"""Compare the machine configs of the Talos control plane nodes with the settings of the kubeadm cluster."""

import json
from collections.abc import Iterator

from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.checks.waivers import TOKEN_ISSUER
from talos_stacks.machineconfig.token_settings import AUDIENCES_FLAG, ISSUER_FLAG, SERVICE_ACCOUNT_KIND, TokenSettings
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.encryption import IDENTITY, listed_resources, provider_names
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster
from talos_stacks.migration.kubeadm.preflight.control_plane import canonical, required_arguments
from talos_stacks.migration.kubeadm.preflight.report import blocker, warning
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.kubeadm.static_pods import default_arguments

_ENCRYPTION_FLAG = "encryption-provider-config"
_TRANSCRIBE_HINT = "`talos-stacks kubeadm transcribe` writes the patch, whose first line must name this cluster"


def check_token_issuer(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find Talos API servers that would reject the service account tokens of kubeadm's, or the reverse."""
    kubeadm = _token_settings(cluster)
    configs = cluster.plan.configs
    if names := [name for name, config in configs.items() if not kubeadm.interoperates_with(TokenSettings.of(config))]:
        message = f"{join_names(names)} and the kubeadm API servers would reject each other's service account tokens"
        hint = (
            f"give the control plane nodes kubeadm's issuer with this patch: {_token_patch(kubeadm, configs[names[0]])}"
        )
        yield blocker(cluster.configuration.location("apiServer"), message, hint)


def _token_settings(cluster: SourceCluster) -> TokenSettings:
    arguments = cluster.arguments("apiServer")
    issuers = tuple(argument.value for argument in arguments.get(ISSUER_FLAG, ()))
    issuers = issuers or default_arguments("apiServer", cluster.configuration)[ISSUER_FLAG]
    audiences = [name for argument in arguments.get(AUDIENCES_FLAG, ()) for name in argument.value.split(",") if name]
    return TokenSettings("", issuers, tuple(audiences or issuers))


def _token_patch(kubeadm: TokenSettings, config: Configuration) -> str:
    issuer, *others = kubeadm.issuers
    if config.of_kind(SERVICE_ACCOUNT_KIND):
        values = {"issuer": {"issuerURL": issuer}, "accepted": {"issuers": others, "audiences": kubeadm.audiences}}
        return json.dumps({"apiVersion": "v1alpha1", "kind": SERVICE_ACCOUNT_KIND, **values})
    flags = {ISSUER_FLAG: kubeadm.issuers if others else issuer, AUDIENCES_FLAG: ",".join(kubeadm.audiences)}
    return json.dumps({"cluster": {"apiServer": {"extraArgs": flags}}})


def check_arguments(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find flags that the Talos nodes lack. Those of the API server block, because clients reach any of the servers."""
    topology = cluster.plan.topology
    for section, flag in required_arguments(cluster) if topology else ():
        if flag in (ISSUER_FLAG, AUDIENCES_FLAG) or (
            flag == "oidc-issuer-url" and topology and topology.api_server.oidc
        ):
            continue
        path = (section, "extraArgs", flag)
        if names := [name for name, config in cluster.plan.configs.items() if config.find("cluster", *path) is None]:
            report = blocker if section == "apiServer" else warning
            message = f"is set in the cluster, but {join_names(names)} would run without it"
            hint = f"{_TRANSCRIBE_HINT}; to drop the flag, waive this (object: {section}.{flag})"
            yield report(cluster.configuration.location(*path), message, hint, f"{section}.{flag}")


def check_encryption(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find Talos API servers that encrypt although kubeadm's have no key, or that have no key although kubeadm's do."""
    topology, configs = cluster.plan.topology, cluster.plan.configs
    location = cluster.configuration.location("apiServer", "extraArgs", _ENCRYPTION_FLAG)
    if topology is None or topology.kubeadm is None:
        return
    keyless = [name for name, config in configs.items() if _lacks_own_providers(config)]
    if keyless and is_encrypted(cluster):
        message = f"is set in the cluster, but {join_names(keyless)} would have no key to decrypt with"
        yield blocker(location, message, f"{_TRANSCRIBE_HINT}; waive this if the file has only `identity`")
    encrypting = [name for name, config in configs.items() if provider_names(config)[0] != IDENTITY]
    # A stack with that waiver has kubeadm's keys, and meets a cluster without them only in a rehearsal.
    if encrypting and not is_encrypted(cluster) and "encryption-keys" not in topology.kubeadm.waived:
        message = f"is missing, so the kubeadm API servers could not read the Secrets of {join_names(encrypting)}"
        yield blocker(location, message, f"set `apiServer: {{ encryption: {topology.versions.plain} }}`")


def _lacks_own_providers(config: Configuration) -> bool:
    return provider_names(config) == (IDENTITY,) and set(listed_resources(config)) <= {"secrets"}


def is_encrypted(cluster: SourceCluster) -> bool:
    """Return whether the kubeadm API servers have an EncryptionConfiguration."""
    return _ENCRYPTION_FLAG in cluster.arguments("apiServer")


def shared_settings(cluster: SourceCluster, config: Configuration) -> Iterator[str]:
    """Yield ``TOKEN_ISSUER`` and each key of ``cluster.network`` in which a config agrees with the cluster."""
    if _token_settings(cluster).interoperates_with(TokenSettings.of(config)):
        yield TOKEN_ISSUER
    kubeadm = cluster.configuration
    for key, actual in (("podSubnets", kubeadm.pod_subnet), ("serviceSubnets", kubeadm.service_subnet)):
        if [*map(canonical, actual.split(","))] == config.find("cluster", "network", key):
            yield key
    if canonical(kubeadm.dns_domain) == (config.find("cluster", "network", "dnsDomain") or "cluster.local"):
        yield "dnsDomain"
