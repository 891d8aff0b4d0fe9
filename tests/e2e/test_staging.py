"""The example stack ``staging`` and its foundation on a simulated Scaleway, with a real S3 server.

The tests run in order on one cluster, which is deployed from the unchanged stack files. They run outside the private
network, so they reach the nodes only through open port forwards on the gateway.
"""

import json
import os
import re
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from talos_stacks.simulator.cloud import scaleway
from talos_stacks.simulator.fake_providers.scaleway.cloud import LIMITS
from talos_stacks.simulator.rehearsal import bringup
from talos_stacks.simulator.stackfile import read
from tests.e2e.support.killing import Progress, background_up, kill_engine_when, lock_holder, recover
from tests.e2e.support.kubernetes_api import secrets_in
from tests.e2e.support.rehearsal import Rehearsal, first_json, next_patch
from tests.waiting import eventually

pytestmark = pytest.mark.stack
CONNECT_SCRIPT = "import socket; socket.create_connection(('{}', {}), timeout=5)"


@pytest.fixture(scope="module")
def staging(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """The stack as `talos-stacks rehearse` deploys it."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("staging"), "staging")
    rehearsal.engine = (sys.executable, "-m", "talos_stacks.engine")  # `talos-stacks up` does the same.
    try:
        assert bringup.up(rehearsal.run, read("staging", rehearsal.project), print) == 0
        yield rehearsal
    finally:
        rehearsal.down()


def open_ports(staging: Rehearsal) -> set[int]:
    """Return the gateway ports that are open now."""
    ports: set[int] = set()
    for entry in staging.journal():
        ports |= {entry["port"]} if entry["event"] == "port-opened" else set()
        ports -= {entry["port"]} if entry["event"] == "port-shut" else set()
    return ports


@contextmanager
def inside(staging: Rehearsal) -> Iterator[None]:
    """Run the commands of the block inside the private network, without port forwards."""
    forwards = staging.topology["platform"].pop("talosApi")
    staging.write()
    try:
        yield
    finally:
        staging.topology["platform"]["talosApi"] = forwards
        staging.write()


def server_urn(staging: Rehearsal, name: str) -> str:
    return next(str(item["urn"]) for item in staging.state() if item["urn"].endswith(f":Server::{name}"))


def test_unchanged_stack_files_deploy_a_cluster(staging: Rehearsal) -> None:
    names = {node["name"] for node in staging.topology["nodes"]}
    eventually(lambda: {entry["machine"] for entry in staging.journal("kubelet-joined")} == names, what="every kubelet")
    assert staging.steps() == {} and staging.journal("violation") == []
    assert not any(entry["disks"] for entry in staging.journal("hardware-assumed"))


def test_cloud_controller_gets_its_key_and_network_without_a_machine_config(staging: Rehearsal) -> None:
    kubeconfig = staging.kubeconfig().replace("203.0.113.10:40005", "172.16.20.5:6443")
    with inside(staging):
        secrets = staging.call(secrets_in, kubeconfig, "kube-system")
    state, key = staging.state(), secrets["scaleway-secret"]["data"]["SCW_SECRET_KEY"]
    networks = {item["inputs"]["privateNetworkId"] for item in state if "privateNetworkId" in item.get("inputs", {})}
    assert networks == {f"fr-par/{secrets['scaleway-network']['data']['PN_ID']}"}
    assert key not in str((state, staging.configurations()))
    assert staging.steps("--refresh") == {}, "neither the Secrets nor the closed ports cause drift"


@pytest.mark.exhaustive
def test_new_talos_version_and_patch_keep_instances_and_their_image(staging: Rehearsal) -> None:
    deployed = staging.topology["versions"]["talos"]
    staging.topology["versions"]["talos"] = next_patch(deployed)
    staging.save()
    staging.patch("all/70-maps.yaml", 'machine: { sysctls: { vm.max_map_count: "262144" } }\n')
    steps = staging.steps()
    staging.topology["versions"]["talos"] = deployed
    staging.save()
    (staging.project / "patches/all/70-maps.yaml").unlink()
    created = {name.split()[0] for name, op in steps.items() if op == "create"}
    assert created == {"ImageFile", "Snapshot", "Image"} and set(steps.values()) == {"create", "update"}
    assert {name.split()[0] for name in steps} - created == {"Release", "ConfigurationApply", "Manifests"}


@pytest.mark.exhaustive
def test_preview_reports_reboot_and_replacement_and_rejects_volume_loss(
    staging: Rehearsal,
) -> None:
    node = staging.node("staging-system-01")
    before = dict(node)
    node["type"] = "PRO2-S"
    staging.save()
    output = staging.pulumi("preview", "--non-interactive", "--replace", server_urn(staging, "staging-controlplane-02"))
    assert "type: needs a reboot (staging-system-01)" in output
    assert "staging-controlplane-02 (172.16.20.12) is removed, and rejoins as a new machine: it is drained" in output
    assert "staging-system-01 (172.16.20.21) is removed" not in output
    del node["ephemeral"]
    staging.save()
    output = staging.pulumi("preview", "--non-interactive", fails=True)
    node.update(before)
    staging.save()
    assert "has no entry for the volume ephemeral of staging-system-01" in output


def test_foundation_cannot_be_destroyed_while_a_cluster_uses_it(staging: Rehearsal) -> None:
    foundation = str(staging.foundation)
    before = {resource["urn"] for resource in staging.state("--stack", foundation)}
    output = staging.cli("destroy", "--yes", stack=foundation, fails=True)
    assert re.search(r"private network fr-par/\S+ is still used by stack staging \(6 addresses\)", output), output
    assert "nothing was deleted. If you no longer need" in output and "`talos-stacks destroy --stack staging`" in output
    assert {resource["urn"] for resource in staging.state("--stack", foundation)} == before


def test_port_forwards_change_no_node(staging: Rehearsal) -> None:
    with inside(staging):
        assert staging.steps("--refresh") == {"talos-lifecycle machines": "update"}, "only the provider may change"


def test_ports_are_closed_after_a_failed_update(staging: Rehearsal) -> None:
    since = len(staging.journal("port-opened"))
    contract = staging.topology["versions"]["contract"]
    staging.topology["versions"]["contract"] = "v1.12"
    staging.save()
    staging.pulumi("up", "--yes", "--skip-preview", "--non-interactive", fails=True)
    staging.topology["versions"]["contract"] = contract
    staging.save()
    assert len(staging.journal("port-opened")) > since and open_ports(staging) == set()


def test_status_opens_the_ports_and_closes_them_again(staging: Rehearsal) -> None:
    report = first_json(staging.cli("status", "--output", "json"))
    assert report["findings"] == [] and report["cluster"]["endpointAnswers"] and open_ports(staging) == set()


def test_cloud_secret_key_is_in_no_leftover_file(staging: Rehearsal) -> None:
    secret_key = staging.pulumi("config", "get", "scalewaySecretKey").strip()
    assert len(secret_key) == 36
    assert not [path for path, text in staging.text_files() if secret_key in text]


@pytest.fixture(scope="module")
def extra_node(staging: Rehearsal) -> None:
    """Add a node with an image of its own to the stack file."""
    staging.topology["images"]["plain"] = {}
    node = {"name": "staging-system-03", "role": "system", "address": "172.16.20.23", "type": "PRO2-XS"}
    staging.topology["nodes"].append({**node, "image": "plain"})
    staging.save()


@pytest.mark.exhaustive
@pytest.mark.usefixtures("extra_node")
def test_preview_of_new_node_warns_of_missing_default_route(staging: Rehearsal) -> None:
    for pushed in (False, True):
        with scaleway.inventory_store(staging.run).transaction() as state:
            (gateway_network,) = (
                resource for resource in state["things"].values() if resource["kind"] == "gateway network"
            )
            gateway_network["routes"] = pushed
        output = staging.pulumi("preview", "--non-interactive")
        assert ("platform.foundation: no gateway in fr-par-1 pushes a default route" in output) is not pushed
        assert "could not check the default route" not in output


def snapshots(staging: Rehearsal) -> list[str]:
    """Return the names of the imported volume snapshots."""
    resources = json.loads((staging.run.folder / "scaleway.json").read_text())["things"].values()
    return [resource["name"] for resource in resources if resource["kind"] == "snapshot"]


@pytest.mark.usefixtures("extra_node")
@pytest.mark.parametrize("kind", [pytest.param("ImageFile", marks=pytest.mark.exhaustive), "Snapshot"])
def test_recovery_from_killed_image_import_closes_ports_and_deletes_snapshot(staging: Rehearsal, kind: str) -> None:
    with background_up(staging) as up:

        def is_reached(progress: Progress) -> bool:
            if reached := any(name.startswith(f"{kind} ") for name in progress.pending):
                os.killpg(up.pid, signal.SIGKILL)
            return reached

        assert kill_engine_when(staging, up, lock_holder(staging, up), is_reached)
    eventually(lambda: open_ports(staging) == set(), what="the keeper to close the ports")
    recover(staging)
    assert open_ports(staging) == set() and len(snapshots(staging)) == 1


@pytest.mark.usefixtures("extra_node")
def test_failed_image_import_succeeds_after_following_the_hint(staging: Rehearsal) -> None:
    up = (*staging.engine, "up", "--yes", "--skip-preview", "--non-interactive")
    output = staging.command("env", f"{LIMITS}=import=0", *up, fails=True)
    hint = re.search(
        r"`talos-stacks pulumi (state taint)` with the URN of (Snapshot) (\S+), then `up`", " ".join(output.split())
    )
    assert hint
    (urn,) = [resource["urn"] for resource in staging.state() if resource["urn"].endswith(f":{hint[2]}::{hint[3]}")]
    staging.pulumi(*hint[1].split(), urn, "--yes")
    staging.up()
    assert staging.steps() == {} and len(snapshots(staging)) == 2
    assert 50023 in {entry["port"] for entry in staging.journal("port-opened")} and open_ports(staging) == set()


def test_every_opened_port_is_closed_afterwards(staging: Rehearsal) -> None:
    assert {entry["port"] for entry in staging.journal("port-opened")} > {50011, 50012, 50013, 50021, 40005}
    assert open_ports(staging) == set()
    for address, port in (("172.16.20.11", 50000), ("203.0.113.10", 50011)):
        output = staging.command(sys.executable, "-c", CONNECT_SCRIPT.format(address, port), fails=True)
        assert "ConnectionRefusedError" in output


@pytest.mark.exhaustive
@pytest.mark.usefixtures("extra_node")
def test_permanently_open_ports_change_no_node_and_leave_the_status_healthy(staging: Rehearsal) -> None:
    staging.up()
    staging.topology["platform"]["talosApi"]["open"] = True
    staging.save()
    assert {name.split()[0] for name in staging.steps()} == {"PublicGatewayPatRule"}
    staging.up()
    report = first_json(staging.cli("status", "--output", "json"))
    assert {row["stage"] for row in report["nodes"]} == {"running"} and report["cluster"]["endpointAnswers"]
    assert report["findings"] == []
