"""Find a Cilium agent that cannot start on the kernel of Talos 1.15.

From Linux 7.2 on, the agent exits at its start, because its probe of bpf_set_retval fails, and no setting skips that
probe. The fixed releases have dropped it from pkg/datapath/linux/probes/probes.go. No branch before 1.18 has the fix.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from talos_stacks.core.trees import walk
from talos_stacks.machinery.releases.versions import ImageRef, Version, parse_tag
from talos_stacks.machinery.values import get

_FIXED = (Version(1, 18, 14), Version(1, 19, 8), Version(1, 20, 2))
_CHART = "cilium"
_GITOPS_KINDS = ("HelmRelease", "Application")
"""The objects with which Flux and Argo CD install a chart."""


def find_broken_agent(objects: Iterable[Mapping[str, Any]]) -> Version | None:
    """Return the oldest version without the fix that these objects install, or None."""
    versions = (version for item in objects for version in _agent_versions(item) if version)
    return min((version for version in versions if version < _first_fixed(version)), default=None)


def describe_upgrade(broken: Version) -> str:
    """Return the advice that names the version to install."""
    fixed = _first_fixed(broken)
    steps = "" if fixed.contract == broken.contract else ", one minor version at a time"
    return f"upgrade Cilium from {broken} to {fixed} or later{steps}"


def _first_fixed(version: Version) -> Version:
    return next((fixed for fixed in _FIXED if fixed.contract >= version.contract), _FIXED[-1])


def _agent_versions(item: Mapping[str, Any]) -> Iterator[Version | None]:
    if item.get("kind") in _GITOPS_KINDS:
        for _, source in walk(item.get("spec")):
            if isinstance(source, dict) and source.get("chart") == _CHART:
                yield parse_tag(str(source.get("version") or source.get("targetRevision")))
    containers = get(item, "spec", "template", "spec", "containers") if item.get("kind") == "DaemonSet" else None
    for container in containers if isinstance(containers, list) else ():
        image = ImageRef.parse(str(get(container, "image")))
        if get(container, "name") == "cilium-agent" or image.name == "cilium":
            yield parse_tag(image.tag) or _chart_version(item)


def _chart_version(item: Mapping[str, Any]) -> Version | None:
    """Return the version of the chart that has rendered an object, for an image with only a digest."""
    label = str(get(item, "metadata", "labels", "helm.sh/chart"))
    return parse_tag(label.removeprefix(f"{_CHART}-"))
