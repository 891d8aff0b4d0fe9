"""Changes to a deployed cluster on OpenStack, and changes that the cloud makes behind Pulumi's back."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import httpx
import pulumi
import pytest
from talos_stacks.components.nodes.openstack.changes import PROPERTY, gateway_outputs

from talos_stacks.clients.openstack import CloudError, FloatingIp, ForwardingRule, Session, UnusableError
from talos_stacks.core import tokens
from talos_stacks.core.ports import PortForward
from talos_stacks.simulator.fake_providers.openstack.cloud import LIMITS
from talos_stacks.simulator.fake_providers.openstack.network import OCTAVIA_PROVIDER
from talos_stacks.simulator.fake_providers.store import Store
from talos_stacks.topology import load
from tests.advice.reading import named_in, replaced_urns
from tests.components.platforms.cloud_api import answer_with_nova
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.plugin import StepError
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

WORKER, DATA = "small-worker", "small-worker-data"
NETWORK, SUBNET, PORT = (f"6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c1{end}" for end in (1, 2, 4))
Edit = Callable[[Any], object]


def cluster(*edits: Edit, **worker: Any) -> Any:
    """Return the small cluster with a zone, a boot volume and a data volume on its worker."""
    result = small_cluster("openstack")
    volumes = {"data": {"size": 100, "availabilityZone": "az1"}}
    result["nodes"][1] |= {"availabilityZone": "az1", "bootVolume": {"size": 40, "type": "ssd"}, "volumes": volumes}
    result["nodes"][1] |= worker
    for edit in edits:
        edit(result)
    return result


def platform(**keys: Any) -> Edit:
    return lambda raw: raw["platform"].update(keys)


def existing_network(**keys: Any) -> Edit:
    return platform(network={"id": NETWORK, "subnet": SUBNET, **keys}, externalNetwork=None)


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    site = Site("openstack", tmp_path_factory.mktemp("openstack"), cluster(availabilityZone="az2"))
    deployment = Deployment(site)
    deployment.up(cluster())
    return deployment


@pytest.fixture
def stack(deployed: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deployment:
    """A deployed stack, whose own requests the simulator's Nova answers."""
    stack = deployed.copy(tmp_path)
    answer_with_nova(monkeypatch, stack.site)
    return stack


@pytest.fixture
def warnings(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    messages: list[str] = []
    monkeypatch.setattr(pulumi.log, "warn", lambda message, *_, **__: messages.append(message))
    return messages


@contextmanager
def in_cloud(stack: Deployment, kind: str, name: str) -> Iterator[dict[str, Any]]:
    """Yield the cloud's own record of a resource, to change it."""
    inventory = json.loads(stack.site.path.read_text())
    yield inventory["things"][stack.resource(kind, name)["id"]]
    stack.site.path.write_text(json.dumps(inventory))


def delete_by_hand(stack: Deployment, kind: str, name: str) -> None:
    with Store("openstack", ("things",), stack.site.path).transaction() as inventory:
        del inventory["things"][stack.resource(kind, name)["id"]]


def boot_image(stack: Deployment) -> str:
    return next(item["inputs"]["name"] for item in stack.state.values() if item["type"].endswith("image:Image"))


def replaced(steps: list[Step]) -> set[str]:
    return {step.kind for step in steps if step.operation in ("replace", "delete")}


def ports(stack):
    return [network["port"] for network in stack.resource("Instance", WORKER)["inputs"]["networks"]]


def test_renamed_network_replaces_no_server(stack: Deployment) -> None:
    with in_cloud(stack, "Network", "network") as network:
        network["name"] = "renamed"
    stack.refresh()
    assert stack.resource("Instance", WORKER)["inputs"]["networks"] == []
    assert stack.up(cluster()) == []
    assert replaced(stack.up(cluster(bootVolume={"size": 30}))) == {"Instance", "VolumeAttach"}
    assert ports(stack) == [stack.resource("Port", WORKER)["id"]]


def move_server(stack: Deployment) -> None:
    with in_cloud(stack, "Instance", WORKER) as server:
        server["state"]["availabilityZone"] = "az2"


def delete_flavor(stack: Deployment) -> None:
    with in_cloud(stack, "Instance", WORKER) as server:
        server["state"]["flavorName"] = ""


def delete_port(stack: Deployment) -> None:
    delete_by_hand(stack, "Port", WORKER)


@pytest.mark.parametrize("drift", [move_server, delete_flavor, delete_port])
def test_advised_replacement_ends_the_drift_and_keeps_the_volume(
    stack: Deployment, warnings: list[str], drift: Callable[[Deployment], None]
) -> None:
    volume = stack.resource("Volume", DATA)["id"]
    drift(stack)
    stack.refresh()
    stack.preview(cluster())
    advice = named_in("\n".join(warnings), "(.*erases its system disk and keeps its volumes)")
    steps = stack.up(cluster(), replace=replaced_urns(advice, stack.state.values()))
    assert replaced(steps) == {"Instance", "VolumeAttach"} and {step.name for step in steps} == {WORKER, DATA}
    assert stack.resource("VolumeAttach", DATA)["inputs"]["volumeId"] == volume
    assert ports(stack) == [stack.resource("Port", WORKER)["id"]]
    warnings.clear()
    assert stack.preview(cluster()) == [] and "talos-stacks replace" not in str(warnings)


def test_stopped_server_is_started_after_a_refresh(stack: Deployment) -> None:
    with in_cloud(stack, "Instance", WORKER) as server:
        server["state"]["powerState"] = "shutoff"
    stack.refresh()
    assert stack.up(cluster()) == [Step("update", "Instance", WORKER)]
    assert stack.site.machines.calls[-1] == ("power", stack.resource("Instance", WORKER)["id"], "on")


def test_moved_server_stays_and_its_zone_can_be_accepted(stack: Deployment, warnings: list[str]) -> None:
    with in_cloud(stack, "Instance", WORKER) as server:
        server["state"]["availabilityZone"] = "az2"
    stack.refresh()
    assert stack.up(cluster()) == []
    assert "nodes[1].availabilityZone: az1 is not applied: small-worker was moved to az2" in warnings[-1]
    assert stack.up(cluster(availabilityZone="az2")) == stack.up(cluster(availabilityZone="az2")) == []
    assert "Instance" in replaced(stack.preview(cluster(availabilityZone="nova")))


@pytest.mark.parametrize("is_recorded", [True, False], ids=["this release", "earlier release"])
def test_new_zone_replaces_the_server_and_keeps_its_volume(stack: Deployment, is_recorded: bool) -> None:
    if not is_recorded:
        del stack.resource("Instance", WORKER)["replacementTrigger"]
    moved = cluster(availabilityZone="az2", volumes={"data": {"size": 100}})
    assert replaced(stack.up(moved)) == {"Instance", "VolumeAttach"}
    assert stack.resource("Instance", WORKER)["outputs"]["availabilityZone"] == "az2"


def test_deleted_flavor_replaces_nothing_and_blocks_replace(stack: Deployment, warnings: list[str]) -> None:
    with in_cloud(stack, "Instance", WORKER) as server:
        server["state"]["flavorName"] = ""
    stack.refresh()
    retired = cluster(flavor="unknown-since-today")
    assert stack.preview(retired) == []
    assert "the flavor of small-worker was deleted" in warnings[-1]
    with pytest.raises(pulumi.RunError, match="unknown-since-today is not the name of exactly one flavor"):
        stack.up(retired, replace=[stack.resource("Instance", WORKER)["urn"]])
    assert stack.site.machines.calls == []


def test_volume_stays_in_its_zone_with_a_warning(stack: Deployment, warnings: list[str]) -> None:
    assert stack.preview(cluster(volumes={"data": {"size": 100, "availabilityZone": "az2"}})) == []
    assert "az2 applies only to a new volume, and this one stays in az1" in warnings[-1]


def test_added_and_reordered_volumes_leave_the_others_alone(stack: Deployment) -> None:
    steps = stack.preview(cluster(volumes={"cache": {"size": 10}, "data": {"size": 100}}))
    assert steps == [Step("create", kind, f"{WORKER}-cache") for kind in ("Volume", "VolumeAttach")]


@pytest.mark.parametrize(
    ("changed", "error"),
    [
        (cluster(flavor="unknown"), "nodes[1].flavor: unknown is not the name of exactly one flavor"),
        (cluster(flavor="diskless", bootVolume=None), "diskless has a disk of 0 GiB, and Talos needs 10"),
        (
            cluster(availabilityZone="unknown", volumes={"data": {"size": 100}}),
            "nodes[1].availabilityZone: unknown is not an available zone; use one of az1, az2, nova",
        ),
        (cluster(port=PORT), f"nodes[1].port: {PORT} is not a port of this project"),
        (cluster(availabilityZone="az2"), "which would stay in az1 while small-worker moves to az2"),
        (cluster(platform(region="RegionTwo")), "RegionTwo is not the region of the servers (RegionOne)"),
        (cluster(existing_network()), "would delete the network that this stack has created"),
        (
            cluster(lambda raw: raw["network"].update(nodes="10.30.0.0/23")),
            "10.30.0.0/23 is not the range of the servers' subnet (10.30.0.0/24)",
        ),
    ],
    ids=["flavor", "no disk", "zone", "port", "volume zone", "region", "network", "subnet"],
)
def test_impossible_change_is_rejected_before_any_step(stack: Deployment, changed: Any, error: str) -> None:
    before = stack.site.path.read_text()
    with pytest.raises(pulumi.RunError) as caught:
        stack.up(changed)
    assert error in str(caught.value)
    assert stack.site.path.read_text() == before


@pytest.mark.parametrize(
    "worker",
    [{"flavor": "m1.xlarge"}, {"bootVolume": {"size": 50}}, {"retire": True}],
    ids=lambda keys: next(iter(keys)),
)
def test_locked_server_is_rejected_before_its_node_is_touched(stack: Deployment, worker: Any) -> None:
    with in_cloud(stack, "Instance", WORKER) as server:
        server["locked"] = True
    assert stack.up(cluster()) == []
    for run in (stack.preview, stack.up):
        with pytest.raises(pulumi.RunError, match="small-worker has a locked server; run `openstack server unlock "):
            run(cluster(**worker))
    assert stack.site.machines.calls == []


@pytest.mark.parametrize(
    ("status", "task", "error"),
    [
        ("shutoff", None, "the status SHUTOFF, but the state says ACTIVE; run `talos-stacks up --refresh`"),
        ("suspended", None, "the status SUSPENDED, which the provider cannot change"),
        ("verify_resize", None, "has an unconfirmed resize; run `openstack server resize confirm "),
        ("active", "image_uploading", r"is busy \(image_uploading\)"),
    ],
)
def test_only_an_idle_running_server_is_resized(stack: Deployment, status: str, task: str | None, error: str) -> None:
    with in_cloud(stack, "Instance", WORKER) as server:
        server["state"]["powerState"], server["task"] = status, task
    with pytest.raises(pulumi.RunError, match=error):
        stack.up(cluster(flavor="m1.xlarge"))


def test_rejected_login_is_not_repeated_and_stops_the_change(stack, monkeypatch):
    log_in = Session.log_in  # The harness replaces it while the program runs.
    monkeypatch.setattr(Session, "call", lambda session, *_, **__: log_in(session))
    monkeypatch.setattr(Session, "_request", call := AsyncMock(return_value=httpx.Response(401)))
    larger = cluster(lambda raw: raw["nodes"][0].update(flavor="m1.xlarge"), flavor="m1.xlarge")
    with pytest.raises(pulumi.RunError, match=r"small-worker has a VM that could not be read \(OpenStack failed"):
        stack.preview(larger)
    assert call.await_count == 1


@pytest.mark.parametrize(("kind", "name"), [("Image", ""), ("ServerGroup", "worker"), ("Port", WORKER)])
def test_server_is_not_deleted_if_its_successor_lacks_a_source(stack: Deployment, kind: str, name: str) -> None:
    delete_by_hand(stack, kind, name or boot_image(stack))
    with pytest.raises(pulumi.RunError, match=r"small-worker cannot be created again, because its .* was deleted"):
        stack.preview(cluster(), replace=[stack.resource("Instance", WORKER)["urn"]])
    stack.refresh()
    assert "Instance" in replaced(stack.up(cluster(bootVolume={"size": 30})))


@pytest.mark.parametrize("function", ["getImageIds", "getPort"])
def test_source_that_cannot_be_checked_stops_the_replacement(stack: Deployment, monkeypatch, function: str) -> None:
    invoke = pulumi.runtime.invoke_async

    async def fail(token, *arguments, **options):
        if token.endswith(function):
            raise ConnectionError("no response")
        return await invoke(token, *arguments, **options)

    monkeypatch.setattr(pulumi.runtime, "invoke_async", fail)
    with pytest.raises(pulumi.RunError, match=r"no server was changed.*no response"):
        stack.preview(cluster(bootVolume={"size": 30}))


def test_servers_outlive_their_image_and_their_group(stack: Deployment) -> None:
    delete_by_hand(stack, "Image", boot_image(stack))
    stack.refresh()
    assert [step.kind for step in stack.up(cluster())] == ["Image"]
    changed = cluster(platform(serverGroups={"worker": "anti-affinity"}), flavor="m1.xlarge")
    assert replaced(stack.up(changed | {"imageFactory": "https://factory.example.net"})) == {"Image", "ServerGroup"}
    assert [call[0] for call in stack.site.machines.calls] == ["power"]


def test_own_port_and_volume_cannot_be_named_as_existing(stack: Deployment) -> None:
    port, volume = stack.resource("Port", WORKER)["id"], stack.resource("Volume", DATA)["id"]
    with pytest.raises(pulumi.RunError) as caught:
        stack.preview(cluster(port=port, volumes={"data": {"size": 100}, "db": {"size": 101, "adopt": volume}}))
    assert "is the port that this stack has created" in str(caught.value)
    assert "is already the volume small-worker-data of this stack" in str(caught.value)
    assert "keep the entry of small-worker-data, remove this key" in str(caught.value)
    steps = stack.preview(cluster(volumes={"data": {"size": 100}, "db": {"size": 101}}))
    assert {step.operation for step in steps} == {"create"}


def test_cni_ports_keep_the_rules_for_the_same_traffic(stack: Deployment) -> None:
    def ports(raw: Any) -> None:
        raw["network"]["cniPorts"] = {"udp": [4789], "tcp": [10250]}

    assert stack.up(cluster(ports)) == stack.up(cluster()) == []


@pytest.mark.parametrize("source", ["snapshotId", "imageId"])
def test_server_made_by_hand_is_adopted_unchanged(stack: Deployment, source: str) -> None:
    ids = {kind: stack.resource(kind, name)["id"] for kind, name in (("Instance", WORKER), ("Port", WORKER))}
    volume = stack.resource("Volume", DATA)["id"]
    with in_cloud(stack, "Instance", WORKER) as server:
        server |= {"name": "old-name", "boot_position": 1}
        server["state"] |= {"keyPair": "admin", "metadata": {"owner": "ops"}}
    with in_cloud(stack, "Volume", DATA) as data:
        data["name"] = "old-data"
        data["state"] |= {source: stack.resource("Image", boot_image(stack))["id"], "description": "restored"}
    stack.state = {urn: item for urn, item in stack.state.items() if not urn.endswith((f"::{WORKER}", f"::{DATA}"))}
    stack.site.machines.calls.clear()
    adopted = cluster(adopt=ids["Instance"], port=ids["Port"], volumes={"data": {"size": 100, "adopt": volume}})
    assert replaced(stack.up(adopted)) == set()
    assert stack.resource("Instance", WORKER)["outputs"]["metadata"] == {"owner": "ops"}
    stack.refresh()
    assert stack.up(cluster(port=ids["Port"])) == stack.site.machines.calls == []


def dual_stack() -> Any:
    raw = small_cluster("openstack")
    raw["network"] |= {"nodes": ["10.30.0.0/24", "fd00:30::/64"], "gateway": ["10.30.0.2", "fd00:30::1"]}
    raw["network"]["nameservers"] = ["10.0.0.53", "fd00::53"]
    for number, node in enumerate(raw["nodes"], 11):
        node["address"] = [node["address"], f"fd00:30::{number}"]
    return raw


def test_cni_ports_keep_the_rules_for_the_same_ipv6_traffic(tmp_path: Path) -> None:
    stack, raw = Deployment(Site("openstack", tmp_path)), dual_stack()
    stack.up(raw)
    raw["network"]["cniPorts"] = {"udp": [4789], "tcp": [10250]}
    assert stack.up(raw) == []


def test_each_subnet_gets_the_name_servers_of_its_family(tmp_path: Path) -> None:
    stack = Deployment(Site("openstack", tmp_path))
    stack.up(dual_stack())
    servers = [stack.resource("Subnet", name)["inputs"]["dnsNameservers"] for name in ("subnet", "subnet-ipv6")]
    assert servers == [["10.0.0.53"], ["fd00::53"]]


def test_network_without_port_security_gets_no_groups(tmp_path: Path) -> None:
    raw = cluster(existing_network(portSecurity=False), lambda raw: raw["network"].update(vip="10.30.0.5"), port=PORT)
    stack = Deployment(Site("openstack", tmp_path, raw))
    assert not [step for step in stack.up(raw) if "SecGroup" in step.kind]
    assert ports(stack) == [PORT]
    with pytest.raises(pulumi.RunError, match="is not the network of the servers"):
        stack.preview(cluster(existing_network(id=SUBNET)))


def test_second_stack_in_the_project_shares_nothing(stack: Deployment) -> None:
    other = Deployment(stack.site, "other")
    other.up(cluster(lambda raw: raw.update(name="other")))
    other.destroy()
    stack.refresh()
    assert stack.preview(cluster()) == []


def test_volume_over_quota_can_be_made_smaller(stack: Deployment, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(LIMITS, "gigabytes=500")
    with pytest.raises(StepError, match="VolumeSizeExceedsAvailableQuota"):
        stack.up(cluster(volumes={"data": {"size": 30000}}))
    assert stack.preview(cluster(volumes={"data": {"size": 200}})) == [Step("update", "Volume", DATA)]


def test_rule_that_admits_everyone_is_gone_before_a_new_server_gets_a_forward(stack: Deployment) -> None:
    raw = cluster(platform(gateway={"address": "203.0.113.20"}, talosApi={"open": True}))
    raw["firewall"] = {"talosApi": "198.51.100.7/32", "kubernetesApi": "198.51.100.7/32"}
    steps = stack.up(raw)
    talos = [step for step in steps if step.name.startswith("worker-talos-api")]
    assert sorted(step.operation for step in talos) == ["create", "replace"]
    kubernetes = {step.operation for step in steps if "-6443-" in step.name}
    assert kubernetes == {"create", "replace"}
    assert stack.preview(raw) == []


@pytest.mark.parametrize("gateway", [None, {"address": "203.0.113.21"}], ids=["removed", "changed"])
def test_gateway_is_dropped_only_after_its_forwards_are_closed(
    gateway: Any, stack: Deployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = cluster(platform(gateway={"address": "203.0.113.20"}))
    new = cluster(platform(gateway=gateway)) if gateway else cluster()
    new["waivers"] = [{"check": "open-security-groups", "reason": "a test"}] if gateway else []
    (component,) = (item for item in stack.state.values() if item["type"] == tokens.OPENSTACK_PLATFORM)
    component["outputs"] = gateway_outputs(load(old))
    forward = PortForward(50121, "10.30.0.121", 50000)
    own, foreign = ({forward: ForwardingRule("1", port)} for port in (stack.resource("Port", WORKER)["id"], PORT))
    answers = [own, CloudError("timed out"), foreign, UnusableError("deleted")]
    monkeypatch.setattr(FloatingIp, "rules", AsyncMock(side_effect=answers))
    for message in ("to the nodes would stay open; first set it to 203.0.113.20", "could not be checked"):
        with pytest.raises(pulumi.RunError, match=message):
            stack.preview(new)
    assert stack.preview(new) == []
    assert stack.preview(new) == []


@pytest.mark.parametrize(
    ("answer", "message"),
    [({}, "was created without the agent's device"), (CloudError("timed out"), "Glance did not say")],
)
def test_guest_agent_is_checked_after_the_installed_image_has_left_the_state(
    answer: Any, message: str, stack: Deployment, monkeypatch: pytest.MonkeyPatch
) -> None:
    for urn in [urn for urn in stack.state if ":Image::" in urn]:
        del stack.state[urn]
    raw = cluster()
    raw["images"] = {"default": {"extensions": ["siderolabs/qemu-guest-agent"]}}
    monkeypatch.setattr(Session, "get", AsyncMock(side_effect=[answer] * 2))
    with pytest.raises(pulumi.RunError, match=message):
        stack.preview(raw)
    monkeypatch.setattr(Session, "get", AsyncMock(return_value={PROPERTY: "yes"}))
    assert "Instance" not in {step.kind for step in stack.preview(raw)}


def test_boot_volume_grows_in_place_and_cannot_go_back(stack: Deployment) -> None:
    larger = cluster(bootVolume={"size": 50, "type": "ssd"})
    assert stack.up(larger) == [Step("update", "Instance", WORKER)]
    with in_cloud(stack, "Instance", WORKER) as server:
        assert server["boot_size"] == 50
    stack.refresh()
    assert stack.preview(larger) == []
    with pytest.raises(pulumi.RunError, match=r"bootVolume.size: 40 is less than the current size on .* \(50\)"):
        stack.preview(cluster())


def test_boot_volume_is_removed_and_added_by_a_replacement(stack: Deployment) -> None:
    for boot_volume, source in ((None, "imageId"), ({"size": 40}, "blockDevices")):
        assert replaced(stack.up(cluster(bootVolume=boot_volume))) == {"Instance", "VolumeAttach"}
        assert stack.resource("Instance", WORKER)["inputs"].keys() & {"imageId", "blockDevices"} == {source}
        assert stack.up(cluster(bootVolume=boot_volume)) == []


@pytest.mark.parametrize(("provider", "method"), [("amphora", "ROUND_ROBIN"), ("ovn", "SOURCE_IP_PORT")])
def test_pool_has_a_method_of_the_clouds_octavia_provider(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, provider: str, method: str
) -> None:
    monkeypatch.setenv(OCTAVIA_PROVIDER, provider)
    raw = cluster(platform(loadBalancer=True)) | {"apiServer": {"loadBalancers": ["10.30.0.5"]}}
    raw["endpoint"] = "https://10.30.0.5:6443"
    stack = Deployment(Site("openstack", tmp_path, raw))
    stack.preview(raw)
    stack.up(raw)
    assert stack.resource("Pool", "api")["outputs"]["lbMethod"] == method
    assert stack.preview(raw) == []
