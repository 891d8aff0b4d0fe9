"""The generated tables cover the supported versions, and agree with released programs."""

import re
import subprocess
from pathlib import Path

import pytest

from talos_stacks.machinery import kubelet
from talos_stacks.machinery.component_arguments import FLAG, GATE, PLUGIN, table_of
from talos_stacks.machinery.releases.compatibility import ETCD, KUBEADM_ETCD, NEWEST_KUBERNETES, SUPPORT
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.simulator.tools.kubernetes import find_release

RELEASED = Contract(1, 34)
COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet")


def output_of(component: str, *arguments: str) -> str:
    folder = find_release(RELEASED, [component])
    if folder is None:
        pytest.skip(f"no released {component} {RELEASED} is installed")
    result = subprocess.run([folder / component, *arguments], capture_output=True, text=True, check=False, timeout=60)
    return result.stdout + result.stderr


def test_tables_reach_the_newest_supported_versions():
    newest = max(support.kubernetes_to for support in SUPPORT.values())
    assert list(table_of("kubelet", FLAG).releases) == [Contract(1, minor) for minor in range(29, newest.minor + 1)]
    assert set(table_of("etcd", FLAG).releases) == set(ETCD.values())


def test_hand_written_tables_reach_the_newest_supported_kubernetes():
    """Compare them with KubeletConfiguration in k8s.io/kubelet, and with kubeadm's DefaultEtcdVersion."""
    assert f" to 1.{NEWEST_KUBERNETES.minor}." in Path(kubelet.__file__).read_text()
    assert NEWEST_KUBERNETES in KUBEADM_ETCD


@pytest.mark.parametrize("component", COMPONENTS)
def test_table_has_everything_in_the_released_help(component):
    text = output_of(component, "--help")
    flags = {name.replace("_", "-") for name in re.findall(r"^ {2,6}(?:-\w, )?--([\w.-]+)", text, re.MULTILINE)}
    gates = set(re.findall(r"(\w+)=true\|false \(", text)) - {"AllAlpha", "AllBeta"}
    assert len(flags) > 50 and len(gates) > 100
    assert flags <= set(table_of(component, FLAG).names(RELEASED))
    assert gates <= set(table_of(component, GATE).names(RELEASED))


def test_admission_plugins_are_those_of_the_released_program():
    listed = re.findall(r"list of admission plugins: ([\w, ]+)\.", output_of("kube-apiserver", "--help"))
    assert set(listed[0].split(", ")) == set(table_of("kube-apiserver", PLUGIN).names(RELEASED))


def test_locked_gates_are_those_of_the_released_program():
    table = table_of("kube-scheduler", GATE)
    locks = {name: table.entry(name, RELEASED) for name in table.names(RELEASED)}
    opposite = ",".join(f"{name}={lock == 'false'}" for name, lock in locks.items())
    text = output_of("kube-scheduler", f"--feature-gates={opposite}", "--version")
    rejected = dict(re.findall(r"gate (\w+) to \w+, feature is locked to (\w+)", text))
    assert rejected == {name: lock for name, lock in locks.items() if lock}
