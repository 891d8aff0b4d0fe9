"""The provider reads the inputs that each release stored, and the program writes them the same way."""

import json

import pytest

from talos_stacks.lifecycle.foundation_guard import GuardedNetwork
from talos_stacks.lifecycle.images.spec import ImageFile
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget
from talos_stacks.lifecycle.manifests.spec import Manifests, Secrets
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.talos_access.spec import TalosAccess
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from tests.compatibility.releases import RELEASES, unpack

INPUTS = {
    "talos-lifecycle:index:Departure": KubeadmRemoval,
    "talos-lifecycle:index:Guard": GuardedNetwork,
    "talos-lifecycle:index:ImageFile": ImageFile,
    "talos-lifecycle:index:Kubernetes": KubernetesTarget,
    "talos-lifecycle:index:ManifestSecrets": Secrets,
    "talos-lifecycle:index:Manifests": Manifests,
    "talos-lifecycle:index:Membership": Membership,
    "talos-lifecycle:index:Release": TalosInstallation,
    "talos-lifecycle:index:TalosAccess": TalosAccess,
}


def reveal(value):
    return json.loads(value["plaintext"], object_hook=reveal) if "plaintext" in value else value


@pytest.mark.parametrize("release", RELEASES)
def test_stored_inputs_are_read_and_written_back_unchanged(release, tmp_path):
    files = (unpack(release, tmp_path) / "states").glob("*.json")
    states = [json.loads(file.read_text(), object_hook=reveal) for file in files]
    stored = [item for state in states for item in state["deployment"]["resources"] if item["type"] in INPUTS]
    assert stored or release == RELEASES[0]
    for resource in stored:
        inputs = {name: value for name, value in resource["inputs"].items() if name != "__internal"}
        assert INPUTS[resource["type"]].of(inputs).properties() == inputs, resource["urn"]
