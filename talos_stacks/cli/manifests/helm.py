"""helm as a process: it fetches a chart and renders it. It gets placeholders, never a secret."""

import hashlib
import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.machineconfig.charts import with_placeholders
from talos_stacks.machineconfig.placeholder import shown
from talos_stacks.topology import Topology
from talos_stacks.topology.manifests import Chart

ZONES = ("Etc/GMT+12", "Pacific/Kiritimati")
"""Two time zones in which it is never the same day: a date in a rendering differs."""


class HelmError(Exception):
    """What helm says where it fails."""


@dataclass(frozen=True)
class Helm:
    """The program, and a folder of its own for what it fetches and reads."""

    program: Path
    folder: Path

    def pull(self, name: str, chart: Chart) -> Path:
        """Fetch the archive of a chart."""
        place = self.folder / name
        place.mkdir()
        if chart.repository.startswith("oci:"):
            where = [f"{chart.repository}/{chart.chart or name}"]
        else:
            where = [chart.chart or name, "--repo", chart.repository]
        self._run("pull", *where, "--version", chart.version, "--destination", str(place))
        (archive,) = place.glob("*.tgz")
        return archive

    def render(self, archive: Path, name: str, topology: Topology, zone: str) -> str:
        """Render a chart as for a new release, without asking any cluster."""
        chart = topology.manifests.charts[name]
        values = archive.with_name("values.json")
        values.write_text(json.dumps(with_placeholders(chart.values), default=str), encoding="utf-8")
        known = [f"--api-versions={each}" for each in chart.api_versions]
        version = f"{topology.versions.kubernetes.contract}.0"  # a patch of Kubernetes changes no manifest
        given = ["--namespace", chart.namespace, "--values", str(values), "--kube-version", version, *known]
        return self._run("template", name, str(archive), "--include-crds", "--skip-tests", *given, zone=zone)

    def _run(self, *arguments: str, zone: str = "UTC") -> str:
        environment = os.environ | {"HELM_CACHE_HOME": str(self.folder / "cache"), "TZ": zone}
        ended = subprocess.run(
            [self.program, *arguments], env=environment, capture_output=True, text=True, encoding="utf-8", check=False
        )
        if ended.returncode:
            raise HelmError(shown(" ".join(ended.stderr.split())).removeprefix("Error: "))
        return ended.stdout


def digest_of(archive: Path) -> str:
    """Return the digest of an archive as the stack file has it."""
    return f"sha256:{hashlib.sha256(archive.read_bytes()).hexdigest()}"
