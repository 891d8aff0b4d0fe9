"""Run real kubeadm releases, pinned here and in the simulator, to generate a PKI."""

import re
import subprocess
from pathlib import Path

import pytest

from talos_stacks.engine.tools import ToolError, cache_folder
from talos_stacks.engine.tools.build import BuildPlan, build_program
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.simulator.tools import kubernetes
from tests.ci import IS_CI

_LAB = Path(kubernetes.__file__).parent
SHARED = _LAB / "v1.34"
"""The pins of the release that other tests also use."""
OTHERS = sorted(
    {*(Path(__file__).parent / "releases").iterdir(), *_LAB.glob("v*")} - {SHARED}, key=lambda pins: pins.name
)
PACKAGE = "k8s.io/kubernetes/cmd/kubeadm"
CONFIGURATION = """apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: 10.0.0.11}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: {version}
certificatesDir: {target}
encryptionAlgorithm: {algorithm}
"""


def program(pins: Path) -> Path:
    """Return a released kubeadm of the pinned minor version if one is installed, or else build it."""
    if release := kubernetes.find_release(Contract(*map(int, pins.name[1:].split("."))), ["kubeadm"]):
        return release / "kubeadm"
    match = re.search(r"k8s\.io/kubernetes v(\S+)", (pins / "go.mod").read_text())
    assert match
    tool = cache_folder() / f"kubernetes-{match[1]}" / "kubeadm"
    if not tool.exists():
        linker = f"-s -w -X k8s.io/component-base/version.gitVersion=v{match[1]}"
        build_program(BuildPlan(pins, PACKAGE, tool, linker, "two minutes", "it is built here"), print)
    return tool


def kubeadm(pins: Path, *arguments: str) -> str:
    """Run kubeadm. Outside CI, skip the test if Go is not available to build it."""
    try:
        tool = program(pins)
    except ToolError as error:
        if IS_CI:
            raise
        pytest.skip(f"kubeadm is not available: {error}")
    result = subprocess.run([tool, *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


def certificates(pins: Path, folder: Path, algorithm: str = "RSA-2048") -> Path:
    """Generate a control plane's PKI with kubeadm, and return its directory."""
    target, configuration = folder / "pki", folder / "kubeadm-certificates.yaml"
    version = kubeadm(pins, "version", "-o", "short").strip()
    configuration.write_text(CONFIGURATION.format(version=version, target=target, algorithm=algorithm))
    kubeadm(pins, "init", "phase", "certs", "all", "--config", str(configuration))
    return target
