"""What control planes make in Kubernetes beside Talos's own objects: rendered charts, folders of YAML, a hand-off."""

import re
from collections.abc import Iterator
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from talos_stacks.findings import Path
from talos_stacks.topology.model import Data, Model, refuse
from talos_stacks.topology.types import Flag, Name, Text, distinct, matching, text, typed

_VERSION = r"v?[0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.+-]+)?"
_DIGEST = r"sha256:[0-9a-f]{64}"
_CHART = r"[A-Za-z0-9][A-Za-z0-9._-]*"
_CHARTS = r"(https?|oci)://[^\s/@?#]+(/[^\s@?#]*)?"
_GIT = r"ssh://([^\s/@:]+@)?[^\s/@]+/\S+|https://[^\s/@]+/\S+"
ASKED = re.compile(r"""(?:\{\{\s*)?\bsecret\(\s*["']([A-Za-z][A-Za-z0-9_-]*)["']\s*\)(?:\s*\}\})?""")
"""A secret in a chart's values, with or without the braces of a template."""

KUBERNETES = frozenset(("default", "kube-system", "kube-public", "kube-node-lease"))
"""Namespaces that every cluster has."""
INSTALLERS = {"argocd": ("argo-cd", "argocd"), "flux": ("flux2", "flux-system")}
"""The chart that installs each tool, and the namespace that it has otherwise."""


def _parse_repository(raw: object) -> str:
    what, form = "the address of charts", "write it as https://host/path or oci://host/path"
    given = text(raw, what)
    if not re.fullmatch(_CHARTS, given):
        refuse(f"is not {what}", f"{form}, without a user", hidden="@" in given)
    return given.rstrip("/")


def _parse_git(raw: object) -> str:
    what = "the address of a Git repository"
    given = text(raw, what)
    if not re.fullmatch(_GIT, given):
        refuse(f"is not {what}", "write it as ssh://git@host/path or https://host/path", hidden="@" in given)
    return given


_WHOLE = matching(_VERSION, "the version of a chart", "write it whole, such as 1.19.6: a range is another chart later")
_TITLE = matching(_CHART, "the name of a chart", "write it as the repository has it, without a path")
_SUM = matching(_DIGEST, "a digest", "write sha256: and 64 digits, which `talos-stacks manifests update` prints")


class Chart(Model):
    """A Helm chart. talos-stacks manifests update renders it into a file that is kept with the patches."""

    repository: Annotated[str, *typed(_parse_repository, "https://helm.cilium.io", _CHARTS)]
    """Where the chart comes from; of an OCI registry everything but the chart's own name."""
    chart: Annotated[str, *typed(_TITLE, "csi", _CHART)] | None = None
    """Its name there; the name of this entry when left out."""
    version: Annotated[str, *typed(_WHOLE, "1.19.6", _VERSION)]
    """Its version."""
    digest: Annotated[str, *typed(_SUM, "", _DIGEST)] | None = None
    """The SHA-256 of its archive; talos-stacks manifests update prints it, and renders nothing without it."""
    namespace: Name = "kube-system"
    """The namespace of its objects. One that is not Kubernetes's own is made with them."""
    pod_security: Literal["privileged", "baseline", "restricted"] | None = None
    """The level that such a namespace enforces; Talos's default is baseline."""
    api_versions: Annotated[tuple[Text, ...], AfterValidator(distinct)] = ()
    """What else the cluster knows, for charts that ask, such as monitoring.coreos.com/v1."""
    values: Data = Field(default_factory=dict)
    """The chart's values. secret("name") in a text stands for a secret of the stack."""

    @property
    def secrets(self) -> frozenset[str]:
        """The secrets of the stack that its values ask for."""
        return frozenset(name for _, each in texts(self.values) for name in ASKED.findall(each))


class Gitops(Model):
    """Who takes over what comes after the cluster: the objects with which it starts."""

    tool: Literal["argocd", "flux"]
    """Argo CD or Flux; a chart or a folder installs it."""
    repository: Annotated[str, *typed(_parse_git, "ssh://git@git.example.net/platform/clusters", _GIT)]
    """The Git repository. Over ssh it is read with the stack's secret gitopsKey, a private key."""
    path: Text = Field(examples=["clusters/staging"])
    """The folder in it."""
    revision: Text = Field(examples=["main"])
    """A branch, the whole hash of a commit, or a whole reference such as refs/tags/v1.2.0."""
    known_hosts: Annotated[tuple[Text, ...], AfterValidator(distinct)] = ()
    """The repository's host keys for Flux, as ssh-keyscan prints them."""
    prune: Flag = False
    """Whether what leaves the repository is deleted from the cluster."""

    @property
    def is_over_ssh(self) -> bool:
        """Whether a key is needed."""
        return self.repository.startswith("ssh:")

    @property
    def reference(self) -> dict[str, str]:
        """The revision as Flux wants it: with what it is."""
        is_commit = re.fullmatch(r"[0-9a-f]{40}", self.revision)
        kind = "commit" if is_commit else "name" if self.revision.startswith("refs/") else "branch"
        return {kind: self.revision}


class Manifests(Model):
    """Objects that a new cluster has at once, and that each up keeps as they are here."""

    charts: dict[Name, Chart] = Field(default_factory=dict)
    """Charts by the names of their releases."""
    folders: Annotated[tuple[Name, ...], AfterValidator(distinct)] = ()
    """Folders below patches/manifests/ whose YAML is used as it is, or as a template."""
    gitops: Gitops | None = None
    """The hand-off to Argo CD or Flux."""

    @property
    def gitops_namespace(self) -> str:
        """Where the tool of the hand-off is: in its chart's namespace, or where its own manifests put it."""
        chart, usual = INSTALLERS[self.gitops.tool] if self.gitops else ("", "")
        found = (each.namespace for name, each in self.charts.items() if chart == (each.chart or name))
        return next(found, usual)


def texts(value: Any, path: Path = ()) -> Iterator[tuple[Path, str]]:
    """Yield every text in a chart's values, with its place."""
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, dict | list):
        for key, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from texts(each, (*path, key))
