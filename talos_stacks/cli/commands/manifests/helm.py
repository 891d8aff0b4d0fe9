"""Run Helm to fetch and render charts. Helm only ever receives placeholders, never a secret."""

import hashlib
import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.machineconfig.charts import with_placeholders
from talos_stacks.machineconfig.placeholder import with_markers
from talos_stacks.topology import Topology
from talos_stacks.topology.manifests import Chart

TIME_ZONES = ("Etc/GMT+12", "Pacific/Kiritimati")
"""Two time zones that never share a date, so that a date in a chart differs between two renderings."""


class HelmError(Exception):
    """Helm failed. The message is its stderr."""


@dataclass(frozen=True)
class Helm:
    """The Helm executable, and a scratch folder for its downloads, cache and values."""

    program: Path
    folder: Path

    def pull(self, name: str, chart: Chart) -> Path:
        """Download a chart and return the path of its archive."""
        destination = self.folder / name
        destination.mkdir()
        if chart.repository.startswith("oci:"):
            source = [f"{chart.repository}/{chart.chart or name}"]
        else:
            source = [chart.chart or name, "--repo", chart.repository]
        self._run("pull", *source, "--version", chart.version, "--destination", str(destination))
        (archive,) = destination.glob("*.tgz")
        return archive

    def render(self, archive: Path, name: str, topology: Topology, time_zone: str) -> str:
        """Render a chart as a new release, without contacting a cluster."""
        chart = topology.manifests.charts[name]
        values = archive.with_name("values.json")
        values.write_text(json.dumps(with_placeholders(chart.values), default=str), encoding="utf-8")
        api_flags = [f"--api-versions={api_version}" for api_version in chart.api_versions]
        version = f"{topology.versions.kubernetes.contract}.0"  # a Kubernetes patch release does not change manifests
        flags = ["--namespace", chart.namespace, "--values", str(values), "--kube-version", version, *api_flags]
        return self._run("template", name, str(archive), "--include-crds", "--skip-tests", *flags, time_zone=time_zone)

    def _run(self, *arguments: str, time_zone: str = "UTC") -> str:
        environment = os.environ | {"HELM_CACHE_HOME": str(self.folder / "cache"), "TZ": time_zone}
        result = subprocess.run(
            [self.program, *arguments], env=environment, capture_output=True, text=True, encoding="utf-8", check=False
        )
        if result.returncode:
            raise HelmError(with_markers(" ".join(result.stderr.split())).removeprefix("Error: "))
        return result.stdout


def digest_of(archive: Path) -> str:
    """Return an archive's digest in the stack file's format."""
    return f"sha256:{hashlib.sha256(archive.read_bytes()).hexdigest()}"
