"""Charts, folders of manifests and the hand-off."""

import re
from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology.manifests import ASKED, INSTALLERS, KUBERNETES, texts
from talos_stacks.topology.topology import Topology


def folders_are_not_written_to(topology: Topology) -> Iterator[Finding]:
    """No folder of manifests is the one that charts are rendered into."""
    for index, folder in enumerate(topology.manifests.folders):
        if folder == topology.name:
            message = "is the folder that the charts of this cluster are rendered into"
            yield Finding.at(("manifests", "folders", index), folder, message, "give yours another name")


def charts_name_their_secrets(topology: Topology) -> Iterator[Finding]:
    """What asks for a secret names one."""
    for name, chart in topology.manifests.charts.items():
        for path, text in texts(chart.values):
            if re.search(r"\bsecret\(\s*[\"']", ASKED.sub("", text)):
                cure = 'write secret("name"), with letters, digits, - and _ in the name'
                message = "asks for a secret that cannot be a configuration key"
                yield Finding.at(("manifests", "charts", name, "values", *path), NOTHING, message, cure)


def a_namespace_has_one_level(topology: Topology) -> Iterator[Finding]:
    """Charts in one namespace want the same level of pod security."""
    first: dict[str, tuple[str, str | None]] = {}
    for name, chart in topology.manifests.charts.items():
        other, level = first.setdefault(chart.namespace, (name, chart.pod_security))
        if level != chart.pod_security:
            message = f"is not what {other} wants of the same namespace {chart.namespace} ({level or 'nothing'})"
            path = ("manifests", "charts", name, "podSecurity")
            yield Finding.at(path, chart.pod_security or NOTHING, message, "write the same for both")


def levels_are_for_namespaces_that_are_made(topology: Topology) -> Iterator[Finding]:
    """Kubernetes's own namespaces are not made with a chart, so they get no level from it."""
    for name, chart in topology.manifests.charts.items():
        if chart.pod_security and chart.namespace in KUBERNETES:
            message = f"changes nothing: {chart.namespace} is Kubernetes's own"
            path = ("manifests", "charts", name, "podSecurity")
            yield Finding.at(path, chart.pod_security, message, "leave it out, or give the chart a namespace")


def gitops_is_installed(topology: Topology) -> Iterator[Finding]:
    """A chart or a folder has the tool that the hand-off is for."""
    manifests = topology.manifests
    if manifests.gitops is None or manifests.folders:
        return
    tool = manifests.gitops.tool
    installer, _ = INSTALLERS[tool]
    if installer not in {chart.chart or name for name, chart in manifests.charts.items()}:
        cure = f"add the chart {installer} to manifests.charts, or a folder with its manifests"
        yield Finding.at(("manifests", "gitops", "tool"), tool, "is installed by nothing here", cure)


def flux_knows_its_host(topology: Topology) -> Iterator[Finding]:
    """Flux has the host keys of a repository over ssh; Argo CD has them in its chart."""
    gitops = topology.manifests.gitops
    if gitops is None:
        return
    path = ("manifests", "gitops", "knownHosts")
    if gitops.tool == "flux" and gitops.is_over_ssh and not gitops.known_hosts:
        cure = "write what `ssh-keyscan` prints of the host, once you have compared it with what its owner says"
        yield Finding.at(path, NOTHING, "is missing, and Flux trusts no host over ssh without it", cure)
    elif gitops.known_hosts and (gitops.tool != "flux" or not gitops.is_over_ssh):
        cure = "leave it out; Argo CD has host keys in its chart's values (configs.ssh.extraHosts)"
        yield Finding.at(path, NOTHING, "is for Flux and a repository over ssh", cure)
