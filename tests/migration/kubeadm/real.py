"""The real kubeadm, in the releases that are pinned here and in the lab, and the PKI that it makes."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from talos_stacks.pulumi_cli.tools import ToolError, cache
from talos_stacks.pulumi_cli.tools.build import Plan, build
from talos_stacks.simulator.tools import kubernetes
from talos_stacks.versions import Contract

_LAB = Path(kubernetes.__file__).parent
SHARED = _LAB / "v1.34"
"""The pins of the release that the other tests run too."""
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
    """Return a released kubeadm of the minor version that a folder pins, or else build the pinned one."""
    if release := kubernetes.find_release(Contract(*map(int, pins.name[1:].split("."))), ["kubeadm"]):
        return release / "kubeadm"
    found = re.search(r"k8s\.io/kubernetes v(\S+)", (pins / "go.mod").read_text())
    assert found
    tool = cache() / f"kubernetes-{found[1]}" / "kubeadm"
    if not tool.exists():
        linker = f"-s -w -X k8s.io/component-base/version.gitVersion=v{found[1]}"
        build(Plan(pins, PACKAGE, tool, linker, "two minutes", "it is built here"), lambda line: print(line))  # noqa: T201
    return tool


def kubeadm(pins: Path, *arguments: str) -> str:
    """Run a release of kubeadm; skips the test where there is no Go to build it, except in CI."""
    try:
        tool = program(pins)
    except ToolError as error:
        if os.environ.get("CI"):
            raise
        pytest.skip(f"kubeadm cannot be had: {error}")
    ended = subprocess.run([tool, *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


def certificates(pins: Path, folder: Path, algorithm: str = "RSA-2048") -> Path:
    """Have a release of kubeadm make the PKI of a control plane, and return its folder."""
    target, configuration = folder / "pki", folder / "kubeadm-certificates.yaml"
    version = kubeadm(pins, "version", "-o", "short").strip()
    configuration.write_text(CONFIGURATION.format(version=version, target=target, algorithm=algorithm))
    kubeadm(pins, "init", "phase", "certs", "all", "--config", str(configuration))
    return target
