"""The program opens every stack that a release has stored, and replaces and deletes nothing.

tests/e2e/test_released_state.py takes these states through Pulumi itself.
"""

import pytest

from talos_stacks.machineconfig.built_in import built_in_patches
from tests.compatibility.releases import FORMAT_1, FORMAT_2, FORMAT_3, FORMAT_12, RELEASES, stored_stacks, unpack
from tests.compatibility.replay import preview
from tests.components.offline import no_network as no_network
from tests.e2e.support.rehearsal import kind_and_name

pytestmark = pytest.mark.slow

STATES = [(release, stack) for release in RELEASES for stack in stored_stacks(release)]
WITHOUT_LIFECYCLE = {
    *((kind, "create") for kind in ("talos-lifecycle", "Membership", "Release", "Kubernetes", "Manifests")),
    ("ConfigurationApply", "update endpoint timeouts"),
}
EXPECTED = {
    # Format 1 has no lifecycle resources, and has sent its configs without the relay.
    (FORMAT_1, "homelab"): WITHOUT_LIFECYCLE,
    (FORMAT_1, "lab"): WITHOUT_LIFECYCLE,
    # Each of these inputs is either left out or set to its default, which is the same to the provider.
    (FORMAT_2, "openstack"): {("Instance", "update powerState")},
    (FORMAT_3, "openstack"): {("Volume", "update volumeRetypePolicy")},
    # The configs of the control planes have a Secret, which now goes through the Kubernetes API.
    (FORMAT_3, "staging"): {
        ("ConfigurationApply", "update endpoint machineConfigurationInput"),
        ("ManifestSecrets", "create"),
        ("Manifests", "update manifests secrets"),
    },
    # The provider gets the hooks in their new form, and what they need.
    (FORMAT_12, "racks"): {("talos-lifecycle", "update healthChecks hookSupplies")},
}


def changes(stored, stack):
    return {(kind_and_name(urn).split()[0], step) for urn, step in preview(stored, stack).items()}


@pytest.mark.parametrize(("release", "stack"), STATES)
def test_stored_stack_has_only_the_known_changes(release, stack, tmp_path):
    assert changes(unpack(release, tmp_path), stack) == EXPECTED.get((release, stack), set())


def test_current_etcd_patch_changes_only_the_configs_of_the_control_plane_nodes(tmp_path):
    """The stored projects have copies of the built-in patches, which other projects get from the package."""
    source = "controlplane/50-etcd.yaml.j2"
    (unpack(RELEASES[-1], tmp_path) / "project/patches" / source).write_bytes(built_in_patches()[source].read_bytes())
    steps = {kind_and_name(urn): step for urn, step in preview(tmp_path, "lab").items()}
    applies = (f"ConfigurationApply lab-controlplane-0{number}" for number in (1, 2, 3))
    assert steps == dict.fromkeys(applies, "update endpoint machineConfigurationInput")


def test_changed_stack_file_has_steps(tmp_path):
    file = unpack(RELEASES[-1], tmp_path) / "project/Pulumi.hosts.yaml"
    file.write_text(file.read_text().replace("memory: 4096", "memory: 8192").replace("v1.36.8", "v1.36.9"))
    assert {"VmLegacy", "Kubernetes", "ConfigurationApply"} <= {kind for kind, _ in changes(tmp_path, "hosts")}
