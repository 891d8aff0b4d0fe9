"""New Scaleway Instances boot the nocloud image, and existing ones keep theirs."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pulumi
import pytest

from talos_stacks.lifecycle.images import upload
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.config_images import ConfigImages
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.state import StateIndex
from talos_stacks.state.kept_settings import on_machine_platforms
from talos_stacks.state.scaleway import boot_images
from tests.advice.reading import named_in, replaced_urns
from tests.components.changes.support import deployed_resources, read_state
from tests.components.mocked import plain
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

CONTROL_PLANE, WORKER = NAMES = ("small-controlplane", "small-worker")
NETWORK = {"privateNetwork": "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01", "gateway": {"address": "203.0.113.10"}}


def cluster(**platform):
    raw = small_cluster("scaleway")
    raw["platform"] |= NETWORK | platform
    del raw["manifests"]
    return raw


def deploy(folder, **platform):
    deployment = Deployment(Site("scaleway", folder, cluster()))
    deployment.up(cluster(**platform))
    return deployment


@pytest.fixture(scope="module")
def with_scaleway_image(tmp_path_factory):
    return deploy(tmp_path_factory.mktemp("site"), bootImage="scaleway")


@pytest.fixture
def stack(with_scaleway_image, tmp_path):
    """A stack whose Instances have the scaleway image, which its stack file does not name."""
    return with_scaleway_image.copy(tmp_path)


def platforms(stack):
    """Return, for each node, the platform of its boot image and that of the installer for its upgrades."""
    state = StateIndex(stack.state.values())
    releases = state.recorded("Release")
    return {
        name: (image.split("-")[-2], plain(releases[name].inputs)["image"].split("/")[1].removesuffix("-installer"))
        for name, image in boot_images(state).items()
    }


def test_only_the_default_image_answers_without_a_public_address(tmp_path, with_scaleway_image):
    stack = deploy(tmp_path)
    assert platforms(stack) == dict.fromkeys(NAMES, ("nocloud", "nocloud"))
    assert stack.site.machines.hardware.get("is_connected", True)
    assert with_scaleway_image.site.machines.hardware["is_connected"] is False


def test_existing_instances_keep_their_platform_beside_a_new_one(stack):
    raw = cluster()
    assert stack.up(raw) == []
    raw["nodes"].append(raw["nodes"][1] | {"name": "added", "address": "10.30.0.122"})
    assert {step.operation for step in stack.up(raw)} == {"create"}
    assert platforms(stack) == {**dict.fromkeys(NAMES, ("scaleway", "scaleway")), "added": ("nocloud", "nocloud")}
    assert stack.site.machines.hardware["user_data"].startswith("#cloud-config\n")
    stack.refresh()
    assert stack.preview(raw) == []


def test_instance_that_never_booted_gets_the_default_when_it_is_replaced_as_advised(stack, monkeypatch):
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    stack.preview(cluster())
    advice = named_in("\n".join(warnings), f"bootImage: {WORKER} has no config yet(.*)")
    stack.up(cluster(), replace=replaced_urns(advice, stack.state.values()))
    assert platforms(stack) == {CONTROL_PLANE: ("scaleway", "scaleway"), WORKER: ("nocloud", "nocloud")}
    assert stack.site.machines.hardware["user_data"].startswith("#cloud-config\n")
    assert stack.preview(cluster()) == []


def test_successor_of_a_deleted_instance_gets_the_default(stack):
    lost = stack.resource("Server", WORKER)["id"]
    with Store("scaleway", ("things",), stack.site.path).transaction() as state:
        state["things"] = {key: entry for key, entry in state["things"].items() if not key.startswith(lost)}
    stack.refresh()
    stack.up(cluster())
    assert platforms(stack) == {CONTROL_PLANE: ("scaleway", "scaleway"), WORKER: ("nocloud", "nocloud")}


def test_rebuild_of_a_lost_state_asks_scaleway_for_the_platform_of_each_instance(stack, monkeypatch):
    raw = cluster()
    stack.up(raw, replace=[stack.resource("Server", WORKER)["urn"]])
    parts = {"id": "Server", "privateNic": "PrivateNic", "address": "Ip"}
    for node in raw["nodes"]:
        node["adopt"] = {key: stack.resource(kind, node["name"])["id"][-36:] for key, kind in parts.items()}
    stack.state.clear()
    stack.secrets["recoveredSecrets"] = write_secrets_yaml(generate_secrets("v1.6"))
    monkeypatch.setattr(upload, "list_bucket", AsyncMock(return_value=[]))
    images = {step.name.split("-")[-2] for step in stack.preview(raw) if step.kind == "Image"}
    assert images == {"nocloud", "scaleway"}


@pytest.mark.parametrize(
    ("image", "installed", "key", "expected"),
    [
        ("scaleway", "scaleway", None, "scaleway"),
        ("scaleway", "nocloud", None, "nocloud"),
        ("nocloud", "scaleway", None, "scaleway"),
        ("", "nocloud", None, "nocloud"),
        ("scaleway", "scaleway", "nocloud", "nocloud"),
    ],
)
def test_configured_node_keeps_its_installer_unless_the_stack_file_names_another(
    image, installed, key, expected, tmp_path
):
    state = read_state(deployed_resources(make_plan(cluster(bootImage=installed), patches=tmp_path)))
    state = replace(state, boot_images=dict.fromkeys(NAMES, image and f"talos-{image}-amd64.qcow2"))
    plan = on_machine_platforms(make_plan(cluster(**{"bootImage": key} if key else {}), patches=tmp_path), state)
    config = plan.final_config(plan.topology.node(WORKER)).text
    assert f"/{expected}-installer/" in ConfigImages.of(config).installer
    assert (config == state.nodes[WORKER].text) == (expected == installed)


def test_stack_that_never_booted_gets_the_default_when_it_is_created_again(stack, monkeypatch):
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    stack.preview(cluster())
    assert "or destroy a stack in which no node has booted" in str(warnings)
    stack.destroy()
    warnings.clear()
    stack.up(cluster())
    assert platforms(stack) == dict.fromkeys(NAMES, ("nocloud", "nocloud")) and "bootImage" not in str(warnings)
