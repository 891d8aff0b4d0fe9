"""No node changes until the Image Factory has returned the computed ID for the exact text of each schematic."""

import hashlib
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pulumiverse_talos as talos
import pytest
from talos_stacks.components.images import BootImages, BootImagesArgs, verify_schematic_id
from talos_stacks.components.machine_secrets import MachineSecrets, MachineSecretsArgs
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.clients.image_factory import FactoryError, ImageFactory
from talos_stacks.core import tokens
from talos_stacks.machineconfig import Schematic
from talos_stacks.topology import IMAGE_FACTORY
from talos_stacks.topology.platforms.scaleway import PLATFORM as SCALEWAY
from tests.components.mocked import Mocks, registered, run_program
from tests.e2e.support.small import small_cluster
from tests.topology.samples import cloud_cluster
from tests.versions import DEFAULT, TALOS

SCHEMATIC = Schematic(extra_kernel_args=("site=Zu\u0308rich",))
"""The provider gets this in another Unicode form, and so returns another ID."""


@pytest.fixture
def register(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    mock = AsyncMock(side_effect=lambda text: hashlib.sha256(text.encode()).hexdigest())
    monkeypatch.setattr(ImageFactory, "register", mock)
    return mock


def deploy(schematic: Schematic, *, preview: bool = False, url: str | None = None) -> None:
    async def program() -> None:
        options = pulumi.ResourceOptions(provider=talos.Provider("mine", image_factory_url=url) if url else None)
        await BootImages("images", BootImagesArgs([schematic]), options).wait_until_registered()

    run_program(program, preview=preview)


def test_different_schematic_id_fails_the_update() -> None:
    with pytest.raises(
        pulumi.RunError, match=r"schematic aa: the Image Factory returned the ID bb, .* check `imageFactory`"
    ):
        verify_schematic_id("aa", "bb")
    assert verify_schematic_id("aa", "aa") == "aa"


def test_update_posts_the_exact_text_if_the_provider_has_posted_another(register: AsyncMock) -> None:
    deploy(SCHEMATIC, preview=True)
    register.assert_not_called()
    deploy(SCHEMATIC)
    register.assert_awaited_once_with(SCHEMATIC.yaml)


@pytest.mark.parametrize("schematic", [Schematic(), Schematic(existing_id="ab" * 32)])
def test_other_schematics_need_no_request_of_the_program(register: AsyncMock, schematic: Schematic) -> None:
    deploy(schematic)
    register.assert_not_called()


@pytest.mark.parametrize(
    ("outputs", "requests"),
    [
        ({"schematics": [SCHEMATIC.id], "imageFactory": IMAGE_FACTORY}, 0),
        ({"schematics": [SCHEMATIC.id], "imageFactory": "https://old.example.net"}, 1),
        ({"schematics": [], "imageFactory": IMAGE_FACTORY}, 1),
    ],
)
def test_schematic_is_posted_once_to_each_image_factory(
    register: AsyncMock, monkeypatch: pytest.MonkeyPatch, outputs: dict[str, Any], requests: int
) -> None:
    component = {"urn": f"urn:pulumi:lab::p::{tokens.BOOT_IMAGES}::images", "type": tokens.BOOT_IMAGES}
    monkeypatch.setattr(StateReader, "resources", [component | {"outputs": outputs}])
    deploy(SCHEMATIC)
    assert register.await_count == requests
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", "**schematic-*")
    deploy(SCHEMATIC)
    assert register.await_count == requests + 1


def test_schematic_is_posted_to_the_image_factory_of_the_given_provider(monkeypatch: pytest.MonkeyPatch) -> None:
    async def reject(factory: ImageFactory, text: str) -> str:
        raise FactoryError(f"{factory._http.base_url.host} is down")

    monkeypatch.setattr(ImageFactory, "register", reject)
    with pytest.raises(pulumi.RunError, match=r"did not register it: mine\.example\.net is down; check `imageFactory`"):
        deploy(SCHEMATIC, url="https://mine.example.net")


@pytest.mark.parametrize("platform", ["bare-metal", "openstack", "proxmox", "scaleway"])
def test_wrong_id_stops_the_update_before_any_machine(
    register: AsyncMock, monkeypatch: pytest.MonkeyPatch, platform: str
) -> None:
    kinds = set()
    new_resource = Mocks.new_resource

    def with_wrong_id(mocks: Mocks, args: pulumi.runtime.MockResourceArgs) -> tuple[str | None, dict[Any, Any]]:
        kinds.add(args.typ.rpartition(":")[2])
        resource_id, state = new_resource(mocks, args)
        return "wrong" if args.typ.endswith(":Schematic") else resource_id, state

    monkeypatch.setattr(Mocks, "new_resource", with_wrong_id)
    register.side_effect = ["wrong"]
    secrets = ("proxmoxApiToken", "openstackSecret", *SCALEWAY.secrets, *SCALEWAY.cluster_secrets)
    with pytest.raises(pulumi.RunError, match="the Image Factory returned the ID wrong"):
        registered(small_cluster(platform), secrets=dict.fromkeys(secrets, "x"))
    assert kinds.isdisjoint({"Platform", "Node", "Membership", "Release", "ConfigurationApply"})


SETTINGS = {"versions": dict(DEFAULT), "platform": {"kind": "bare-metal", "talosPlatform": "hcloud"}}
PLAIN = f"{IMAGE_FACTORY}/image/{Schematic().id}/{TALOS}"


def url_of(settings: Any, *, preview: bool = False, **arguments: str) -> str | None:
    """Return the URL, or None if it is unknown."""
    urls = []

    async def program() -> None:
        topology = settings() if callable(settings) else settings
        urls.append(await BootImages("images", BootImagesArgs.from_topology(topology)).url(**arguments).future())

    run_program(program, preview=preview)
    return urls[0]


@pytest.mark.parametrize(
    ("talos_platform", "arguments", "name"),
    [
        ("hcloud", {}, "hcloud-amd64.raw.xz"),
        ("vmware", {}, "vmware-amd64.ova"),
        ("metal", {}, "metal-amd64.iso"),
        ("nocloud", {"format": "qcow2"}, "nocloud-amd64.qcow2"),
    ],
)
def test_url_needs_no_nodes(talos_platform: str, arguments: dict[str, Any], name: str) -> None:
    settings = SETTINGS | {"platform": {"kind": "bare-metal", "talosPlatform": talos_platform}}
    assert url_of(settings, **arguments) == f"{PLAIN}/{name}"


def test_url_follows_the_settings_of_its_image() -> None:
    image = {"schematicId": "ab" * 32, "architecture": "arm64", "secureBoot": True, "tag": f"{TALOS}-rc.1"}
    settings = SETTINGS | {"imageFactory": "https://factory.example.net", "images": {"arm": image}}
    expected = f"https://factory.example.net/image/{'ab' * 32}/{TALOS}-rc.1/hcloud-arm64-secureboot.raw.xz"
    assert url_of(settings, image="arm") == expected


def test_first_preview_knows_the_url_of_a_topology_with_outputs(monkeypatch: pytest.MonkeyPatch) -> None:
    def topology() -> Any:
        address = pulumi.Output.from_input("203.0.113.17")
        return cloud_cluster() | {"endpoint": address, "nodes": [{"name": "cp-1", "address": address}]}

    monkeypatch.setattr(Mocks, "new_resource", lambda _, args: (None, args.inputs))
    assert url_of(topology, preview=True) == f"{PLAIN}/hcloud-amd64.raw.xz"


def test_update_withholds_the_url_of_an_unregistered_schematic(register: AsyncMock) -> None:
    register.side_effect = FactoryError("down")
    with pytest.raises(pulumi.RunError, match="did not register it"):
        url_of(SETTINGS | {"images": {"default": {"extraKernelArgs": list(SCHEMATIC.extra_kernel_args)}}})


@pytest.mark.parametrize(
    ("settings", "arguments", "message"),
    [
        (SETTINGS, {"image": "gpu"}, "gpu is not one of its images; use one of default"),
        (cloud_cluster() | {"images": {"gpu": {}}}, {"image": "gpu"}, "gpu is not one of its images"),
        (SETTINGS, {"format": "vmdk"}, "has no format vmdk"),
        (small_cluster("proxmox"), {}, "with `platform.kind: bare-metal`"),
        (SETTINGS | {"platform": {"kind": "bare-metal", "talosPlatfrom": "aws"}}, {}, 'did you mean "talosPlatform"'),
        (SETTINGS | {"images": {"default": {"extensions": ["siderolabs/zsf"]}}}, {}, "not a known system extension"),
        ({"platform": SETTINGS["platform"]}, {}, "versions: is missing"),
    ],
)
def test_url_rejects_what_cannot_be_downloaded(settings: Any, arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(pulumi.RunError, match=message):
        url_of(settings, **arguments)


def test_parts_with_one_name_have_different_urns() -> None:
    urns = []

    def program() -> None:
        for parent in (None, pulumi.ComponentResource("test:index:Group", "group")):
            options = pulumi.ResourceOptions(parent=parent, transformations=[record])
            BootImages("same", BootImagesArgs.from_topology(SETTINGS), options)
            MachineSecrets("same", MachineSecretsArgs(DEFAULT["contract"]), options)

    def record(args: pulumi.ResourceTransformationArgs) -> None:
        parent, types = args.opts.parent, [args.type_]
        while parent:
            parent, types = parents.get(parent), [parent.pulumi_resource_type, *types]
        parents[args.resource] = args.opts.parent
        urns.append((*types, args.name))

    parents: dict[pulumi.Resource, pulumi.Resource | None] = {}
    run_program(program, preview=True)
    assert sum("pulumi:providers:talos" in urn for urn in urns) == 2 and len(set(urns)) == len(urns)
