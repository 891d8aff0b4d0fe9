"""Validation rules for the smaller sections of the stack file."""

import re
from collections.abc import Iterator
from urllib.parse import urlsplit

from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.findings import NOTHING, Finding, join_names, nearest
from talos_stacks.topology.hooks import has_script
from talos_stacks.topology.manifests import BUILT_IN_NAMESPACES, INSTALLERS, SECRET_REFERENCE, iter_strings
from talos_stacks.topology.network import path_of
from talos_stacks.topology.topology import Topology

_ENDPOINTS = ("remoteAccess", "talosEndpoints")

_HOOK_SECRETS = "docs/how-to/hooks.md#give-a-hook-a-secret"
_KEY = "talosAccess"


def check_secrets_source(topology: Topology) -> Iterator[Finding]:
    """Require machine secrets to be either generated or imported.

    A section with only ``rotations`` is valid, and means that the secrets were generated.
    """
    secrets = topology.secrets
    if secrets.generate and secrets.import_from is not None:
        hint = "remove generate to import the secrets, or remove importFrom to generate them"
        yield Finding.at(("secrets", "importFrom"), secrets.import_from, "conflicts with generate: true", hint)
    if not secrets.generate and secrets.import_from is None and not secrets.rotations:
        hint = "set generate: true, or set importFrom to the path of a secrets.yaml"
        yield Finding.at(("secrets",), NOTHING, "has no source", hint)


def check_bucket_settings(topology: Topology) -> Iterator[Finding]:
    """Reject an S3 endpoint or region when snapshots are stored in a directory."""
    backup = topology.backup
    if not backup or (backup.to or "").startswith("s3://"):
        return
    for key, value in (("endpoint", backup.endpoint), ("region", backup.region)):
        if value is not None:
            hint = "remove it, or set backup.to to s3://bucket/prefix"
            yield Finding.at(("backup", key), value, "applies only to a bucket, but backup.to is a directory", hint)


def check_health_check_keys(topology: Topology) -> Iterator[Finding]:
    """Require either a preset, or an API version, a kind and an expression, in each health check."""
    for index, check in enumerate(topology.rollout.health_checks):
        path = ("rollout", "healthChecks", index)
        required = {"apiVersion": check.api_version, "kind": check.kind, "expr": check.expr}
        if check.preset:
            for key, value in {**required, "heartbeat": check.heartbeat}.items():
                if value is not None:
                    hint = "remove it, or write a separate check without a preset"
                    yield Finding.at((*path, key), value, f"cannot be combined with the preset {check.preset}", hint)
        elif missing := [key for key, value in required.items() if value is None]:
            hint = "set apiVersion, kind and expr, or name a preset"
            yield Finding.at(path, NOTHING, f"lacks {join_names(missing)}", hint)


def check_health_check_hold(topology: Topology) -> Iterator[Finding]:
    """Reject a health check that must hold for longer than its timeout allows."""
    timeout = topology.rollout.health_check_timeout
    for index, check in enumerate(topology.rollout.health_checks):
        if check.enabled and check.hold_seconds >= timeout:
            message = f"must hold for {check.hold_seconds} s, but rollout.healthCheckTimeout is {timeout} s"
            hint = "raise the timeout, or lower holdFor"
            yield Finding.at(("rollout", "healthChecks", index), NOTHING, message, hint)


def check_hook_secrets(topology: Topology) -> Iterator[Finding]:
    """Reject an argument of a hook that stands for a secret, because the process list shows arguments."""
    hooks = topology.rollout.hooks
    for hook, arguments in hooks.commands.items():
        prefix = r"\$\(" if has_script(arguments) else r"\$[({]?"
        for variable in hooks.secrets:
            if re.search(rf"{prefix}{variable}\b", " ".join(arguments)):
                message = f"has {variable} in an argument, which would show that secret in the process list"
                hint = f"call a script that reads the environment variable {variable} ({_HOOK_SECRETS})"
                yield Finding.at(("rollout", "hooks", hook), NOTHING, message, hint)


def check_folder_names(topology: Topology) -> Iterator[Finding]:
    """Reject a manifest directory with the cluster's name, because charts are rendered into that directory."""
    for index, folder in enumerate(topology.manifests.folders):
        if folder == topology.name:
            message = "is the directory that this cluster's charts are rendered into"
            yield Finding.at(("manifests", "folders", index), folder, message, "use another name")


def check_bootstrap_only(topology: Topology) -> Iterator[Finding]:
    """Require each name in `bootstrapOnly` to be a chart or a folder."""
    manifests = topology.manifests
    known = {*manifests.charts, *manifests.folders}
    for index, name in enumerate(manifests.bootstrap_only):
        if name not in known:
            suggestion = nearest(name, known)
            hint = f'did you mean "{suggestion}"?' if suggestion else "add it there, or remove it here"
            message = "is in neither manifests.charts nor manifests.folders"
            yield Finding.at(("manifests", "bootstrapOnly", index), name, message, hint)


def check_chart_secrets(topology: Topology) -> Iterator[Finding]:
    """Reject a secret reference with an invalid name."""
    for name, chart in topology.manifests.charts.items():
        for path, text in iter_strings(chart.values):
            if re.search(r"\bsecret\(\s*[\"']", SECRET_REFERENCE.sub("", text)):
                hint = 'use secret("name"), with only letters, digits, - and _ in the name'
                message = "refers to a secret whose name is not a valid config key"
                yield Finding.at(("manifests", "charts", name, "values", *path), NOTHING, message, hint)


def check_pod_security_conflicts(topology: Topology) -> Iterator[Finding]:
    """Require charts in the same namespace to have the same Pod Security level."""
    first: dict[str, tuple[str, str | None]] = {}
    for name, chart in topology.manifests.charts.items():
        other, level = first.setdefault(chart.namespace, (name, chart.pod_security))
        if level != chart.pod_security:
            message = f"differs from the level of {other} ({level or 'not set'}) in the namespace {chart.namespace}"
            path = ("manifests", "charts", name, "podSecurity")
            yield Finding.at(path, chart.pod_security or NOTHING, message, "use the same level for both")


def check_pod_security_namespace(topology: Topology) -> Iterator[Finding]:
    """Reject a Pod Security level for a built-in namespace, which is not created with the chart."""
    for name, chart in topology.manifests.charts.items():
        if chart.pod_security and chart.namespace in BUILT_IN_NAMESPACES:
            message = f"has no effect on the built-in namespace {chart.namespace}"
            path = ("manifests", "charts", name, "podSecurity")
            yield Finding.at(path, chart.pod_security, message, "remove it, or give the chart its own namespace")


def check_gitops_installed(topology: Topology) -> Iterator[Finding]:
    """Require a chart or a manifest directory that can install the GitOps tool."""
    manifests = topology.manifests
    if manifests.gitops is None or manifests.folders:
        return
    tool = manifests.gitops.tool
    installer, _ = INSTALLERS[tool]
    if installer not in {chart.chart or name for name, chart in manifests.charts.items()}:
        hint = f"add the chart {installer} to manifests.charts, or its manifests to manifests.folders"
        yield Finding.at(("manifests", "gitops", "tool"), tool, "is not installed by any chart or folder", hint)


def check_known_hosts(topology: Topology) -> Iterator[Finding]:
    """Require host keys for Flux over SSH, and reject them otherwise. Argo CD takes them as chart values."""
    gitops = topology.manifests.gitops
    if gitops is None:
        return
    path = ("manifests", "gitops", "knownHosts")
    if gitops.tool == "flux" and gitops.is_over_ssh and not gitops.known_hosts:
        hint = "add the output of `ssh-keyscan` for the host, after verifying it with the host's owner"
        yield Finding.at(path, NOTHING, "is required for Flux to trust the host over SSH", hint)
    elif gitops.known_hosts and (gitops.tool != "flux" or not gitops.is_over_ssh):
        hint = "remove it; Argo CD takes host keys in its chart values (configs.ssh.extraHosts)"
        yield Finding.at(path, NOTHING, "applies only to Flux with an SSH repository", hint)


def check_mirror_source(topology: Topology) -> Iterator[Finding]:
    """Require ``registryMirrorsOf`` to name a zone that has mirrors, and to be used instead of ``registryMirrors``."""
    sources = [name for name, zone in topology.zones.items() if zone.registry_mirrors]
    for name, zone in topology.zones.items():
        source = zone.registry_mirrors_of
        if source is None:
            continue
        if zone.registry_mirrors:
            message = f"conflicts with the registryMirrors of {name}"
            yield Finding.at(("zones", name, "registryMirrorsOf"), source, message, "remove one of them")
        elif source not in sources:
            hint = f"use {' or '.join(sources)}" if sources else "remove it"
            yield Finding.at(("zones", name, "registryMirrorsOf"), source, "is not a zone with registryMirrors", hint)


def check_mixed_mirror_paths(topology: Topology) -> Iterator[Finding]:
    """Require all mirrors of a registry to have a path, or none, because Talos has one overridePath per registry."""
    for loc, site in topology.sites:
        for registry in site.registries_with_paths:
            mirrors = site.registry_mirrors[registry]
            with_path = next(filter(path_of, mirrors))
            for index, mirror in enumerate(mirrors):
                if not path_of(mirror):
                    message = f"has no path but {with_path} does, so containerd appends /v2 to neither"
                    hint = f"use https://{urlsplit(mirror).netloc}/v2"
                    yield Finding.at((*loc, "registryMirrors", registry, index), mirror, message, hint)


def check_mirror_path_v2(topology: Topology) -> Iterator[Finding]:
    """Warn about a mirror path without /v2, because registries serve under /v2 and nothing is appended to a path."""
    for loc, site in topology.sites:
        for registry, mirrors in site.registry_mirrors.items():
            for index, mirror in enumerate(mirrors):
                if (path := path_of(mirror)) and "v2" not in path.split("/"):
                    host = urlsplit(mirror).netloc
                    message = "has a path without /v2, and containerd does not append it"
                    hint = f"use https://{host}{path}/v2 or https://{host}/v2{path}, as the mirror's documentation says"
                    yield Finding.at((*loc, "registryMirrors", registry, index), mirror, message, hint)


def check_talos_endpoints(topology: Topology) -> Iterator[Finding]:
    """Reject a Talos endpoint that is a worker, a retiring node or the VIP."""
    problems = dict.fromkeys(topology.network.vips, "is the VIP, which is gone when etcd needs a repair")
    for node in topology.nodes:
        addresses = (*node.addresses, node.reached_at)
        if not node.is_controlplane:
            problems |= dict.fromkeys(addresses, f"is the worker {node.name}, and workers do not proxy")
        elif node.retire:
            problems |= dict.fromkeys(addresses, f"is {node.name}, which is retiring")
    for index, endpoint in enumerate(topology.remote_access.talos_endpoints):
        if endpoint.address and endpoint.port == TALOS_API_PORT and (problem := problems.get(endpoint.address)):
            yield Finding.at((*_ENDPOINTS, index), str(endpoint), problem, "list control plane nodes that stay")


def check_no_other_route(topology: Topology) -> Iterator[Finding]:
    """Reject `remoteAccess` together with gateway port forwards, or during a kubeadm migration."""
    access = topology.remote_access
    first = next(iter(access.talos_endpoints), access.kubernetes_url)
    path = (*_ENDPOINTS, 0) if access.talos_endpoints else ("remoteAccess", "kubernetesUrl")
    if first and topology.platform.port_forward_mode:
        message = "conflicts with platform.talosApi, which forwards a port to every node"
        yield Finding.at(path, str(first), message, "remove remoteAccess or platform.talosApi")
    elif first and topology.kubeadm:
        hint = "remove remoteAccess until the migration is finished, and run from a host that reaches every machine"
        yield Finding.at(path, str(first), "does not lead to the machines of the kubeadm cluster", hint)


def check_groups_claim(topology: Topology) -> Iterator[Finding]:
    """Reject `talosAccess` if the API server reads no groups from OIDC tokens."""
    oidc = topology.api_server.oidc
    if topology.talos_access and oidc and not oidc.groups_claim:
        message = "is not set, so OIDC users have no groups and talosAccess applies to nobody"
        yield Finding.at(("apiServer", "oidc", "groupsClaim"), NOTHING, message, "set it to a claim such as groups")


def check_system_groups(topology: Topology) -> Iterator[Finding]:
    """Reject Talos roles for the built-in groups of Kubernetes, such as system:authenticated."""
    for group in topology.talos_access:
        if topology.api_server.group_name(group).startswith("system:"):
            message = "is a built-in Kubernetes group, which can include every pod or every user"
            yield Finding.at((_KEY, group), NOTHING, message, "use a group of your identity provider")


def check_repeated_prefix(topology: Topology) -> Iterator[Finding]:
    """Warn about a group that is written with `groupsPrefix`, which is added automatically."""
    prefix = topology.api_server.group_name("")
    for group in topology.talos_access:
        if prefix and group.startswith(prefix):
            message = f"means the Kubernetes group {prefix}{group}, because apiServer.oidc.groupsPrefix is added"
            yield Finding.at((_KEY, group), NOTHING, message, "write the name as it is in the token")


def check_reachable_api(topology: Topology) -> Iterator[Finding]:
    """Warn if the firewall keeps people from the Kubernetes API, where `talos-stacks login` gets their credentials."""
    firewall = topology.firewall
    if topology.talos_access and firewall and not (firewall.kubernetes_api or topology.api_server.load_balancers):
        message = "is empty, so `talos-stacks login` works only from the node networks"
        yield Finding.at(("firewall", "kubernetesApi"), NOTHING, message, "add the networks of the people who log in")


def check_after_migration(topology: Topology) -> Iterator[Finding]:
    """Reject `talosAccess` during a kubeadm migration, because kubeadm's API servers lack its audit rule."""
    if topology.talos_access and topology.kubeadm:
        message = "cannot be used during a migration, because kubeadm's API servers would not audit the access"
        yield Finding.at((_KEY,), NOTHING, message, "add it after `talos-stacks kubeadm finish`")


def check_unused_cni_ports(topology: Topology) -> Iterator[Finding]:
    """Warn about CNI ports when no firewall or security group blocks any port."""
    # `kubeadm transcribe` writes the key for an imported cluster, so that a later firewall does not close these ports.
    if topology.imported and topology.network.cni == "none":
        return
    if topology.network.cni_ports and not (topology.firewall or topology.platform.has_security_groups):
        message = "has no effect, because the stack has no firewall to open these ports in"
        yield Finding.at(("network", "cniPorts"), NOTHING, message, "add firewall, or remove this key")


def check_unused_on_timeout(topology: Topology) -> Iterator[Finding]:
    """Warn about ``onTimeout`` when draining is disabled."""
    drain = topology.rollout.drain
    if not drain.timeout and "on_timeout" in drain.model_fields_set:
        message = "has no effect, because timeout 0 skips the drain"
        yield Finding.at(("rollout", "drain", "onTimeout"), drain.on_timeout, message, "remove it")
