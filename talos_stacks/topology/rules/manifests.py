"""Validation rules for charts, manifest directories and the GitOps bootstrap."""

import re
from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, nearest
from talos_stacks.topology.manifests import BUILT_IN_NAMESPACES, INSTALLERS, SECRET_REFERENCE, iter_strings
from talos_stacks.topology.topology import Topology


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
