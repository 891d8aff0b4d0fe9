"""The first update of an imported stack finds what it would change on a node."""

from talos_stacks.machineconfig import NodeFacts
from talos_stacks.migration.talos.drift import RunningNode, config_differences, image_differences
from tests.machineconfig.stacks import BARE_METAL, stack
from tests.migration.talos.clusters import PLAIN, ExampleCluster, configurations


def facts_with(**image: str) -> NodeFacts:
    topology = stack(**BARE_METAL, images={"default": image})
    return NodeFacts(topology, topology.nodes[0])


def test_other_version_or_image_is_named_with_the_key_to_set() -> None:
    facts, other = facts_with(), "44" * 32
    version = str(facts.topology.versions.talos)
    assert not list(image_differences(facts, RunningNode(version, PLAIN, "")))
    assert list(image_differences(facts, RunningNode("v1.14.0-rc.1", other, ""))) == [
        f"runs Talos v1.14.0-rc.1, not {version}; set versions.talos: v1.14.0 and images.default.tag: v1.14.0-rc.1",
        f"runs another image than images.default; describe it there with schematicId: {other}",
    ]
    plain = facts_with(installer="ghcr.io/siderolabs/installer")
    assert [bool(list(image_differences(plain, RunningNode(version, one, "")))) for one in ("", other)] == [False, True]


def test_other_config_is_named_without_values_and_install_settings() -> None:
    patch = (
        "machine: {install: {wipe: true}, env: {hush: hush}, kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.34.0'}}"
    )
    desired, running = (configurations(ExampleCluster(all=patches))["cp-1"] for patches in ((), (patch,)))
    differences = config_differences(facts_with(), RunningNode("v1.13.9", PLAIN, running), desired)
    assert list(differences) == ["has another config in machine.env and machine.kubelet"]
