"""The built-in patches pass Talos's merge and validation, for every example stack and stack variant."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machinery import (
    Configuration,
    generate_configuration,
    parse_configuration,
    validate,
)
from talos_stacks.topology import Topology, load
from tests.machineconfig import golden
from tests.machineconfig.stacks import BARE_METAL, DUAL, OLD, PATCHES, raw, rendered, stack, write
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = pytest.mark.slow

LABEL = "node.kubernetes.io/exclude-from-external-load-balancers"
CHANGES: dict[str, dict[str, Any]] = {
    "plain": {},
    "contract-1.11": {"versions": OLD},
    "bare-metal": BARE_METAL,
    "dual-stack": DUAL,
    "schedulable": {"allowSchedulingOnControlPlanes": True},
    "schedulable-1.11": {"allowSchedulingOnControlPlanes": True, "versions": OLD},
    "everything": {
        "apiServer": {
            "certSANs": ["10.0.0.9"],
            "oidc": {"issuer": "https://sso.example.net", "clientId": "kubernetes"},
        },
        "kubelet": {"servingCertificates": {"approver": "v0.10.0", "metricsServer": "v0.8.1"}},
        "network__timeServers": ["time.example.net"],
        "network__discovery": False,
    },
}


def clusters() -> Iterator[Any]:
    for name, topology in golden.stacks().items():
        yield pytest.param(topology, id=name)
        if topology.migration is None:
            versions = topology.versions.model_copy(update=dict(load(raw(versions=DEFAULT)).versions))
            yield pytest.param(topology.model_copy(update={"versions": versions}), id=f"{name}-default")
    for name, changes in CHANGES.items():
        yield pytest.param(stack(**{**changes, "versions": DEFAULT}), id=name)
        yield pytest.param(stack(**{"versions": CONTRACT_1_13, **changes}), id=f"{name}-fields")


def configuration(topology: Topology, name: str, root: Path = PATCHES) -> Configuration:
    """Return a node's config as its Talos release decodes it."""
    secrets, patches = placeholder_bundle(), rendered(topology, name, root)
    text = generate_configuration(generate_args(topology, topology.node(name), patches, secrets))
    return parse_configuration(text, str(topology.versions.talos))


@pytest.mark.parametrize("topology", list(clusters()))
def test_every_node_config_validates_without_warnings(topology: Topology) -> None:
    for node in topology.nodes:
        assert validate(configuration(topology, node.name)) == ()


@pytest.mark.parametrize(
    "changes", [{"versions": CONTRACT_1_13}, {"versions": OLD}, {}], ids=["1.13", "1.11", "default"]
)
def test_schedulable_control_plane_has_no_load_balancer_exclusion_label(
    changes: dict[str, Any], tmp_path: Path
) -> None:
    shutil.copytree(PATCHES, tmp_path, dirs_exist_ok=True)
    delete = f"machine: {{nodeLabels: {{{LABEL}: {{$patch: delete}}}}}}\n"
    write(tmp_path, {"all/69-label.yaml": delete, "controlplane/70-label.yaml": delete})
    topology = stack(allowSchedulingOnControlPlanes=True, **changes)
    for node in topology.nodes:
        config = configuration(topology, node.name, tmp_path)
        assert validate(config) == ()
        assert LABEL not in config.text


def test_deleting_an_absent_document_changes_nothing(tmp_path: Path) -> None:
    shutil.copytree(PATCHES, tmp_path, dirs_exist_ok=True)
    write(tmp_path, {"all/70-time.yaml": "apiVersion: v1alpha1\nkind: TimeSyncConfig\n$patch: delete\n"})
    assert configuration(stack(), "w1", tmp_path) == configuration(stack(), "w1")
