"""A cluster of servers with BMCs is created after two failures, repaired in three ways, and destroyed."""

import json
import re
import shutil
from types import SimpleNamespace

import pytest

from talos_stacks.core import tokens
from talos_stacks.machinery import parse_configuration
from talos_stacks.state.resource import KINDS
from tests.docs.outputs import assert_documented
from tests.documents import document
from tests.e2e.support.etcd_api import read_canaries, talos_identity, write_canaries
from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.leaks import ProcessWatcher, leftover_files, secrets_of
from tests.e2e.support.rehearsal import UP, Rehearsal
from tests.e2e.support.talos_api import reset_node
from tests.leak_search import leaks
from tests.versions import DEFAULT
from tests.waiting import eventually

pytestmark = pytest.mark.stack

CONTROL_PLANE, WORKER, SPARE = "controlplane-01", "worker-01", "worker-02"
ADDRESS = "127.0.10.11"
UNRELEASED = f"{DEFAULT['kubernetes'].rpartition('.')[0]}.95"
BOOT = ["insert", "Cd", "On"]
INSTALL = ["Hdd", "eject"]
"""The emulator keeps a one-time boot override, so the update resets it."""
DESTROY = ("destroy", "--yes", "--skip-preview", "--non-interactive")


def server(name, octet):
    bmc = {"url": f"https://{name}.bmc.invalid"}
    return {"name": name, "role": name.partition("-")[0], "address": f"127.0.10.{octet}", "bmc": bmc}


@pytest.fixture(scope="module")
def history():
    """The output of the commands that have created the cluster, and the events before each update."""
    return SimpleNamespace(attempts=[], events=[])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, history):
    """`discover` boots two servers, and the first update boots a third. A snapshot is taken under write load."""
    cluster = Rehearsal(tmp_path_factory.mktemp("repairs"))
    disk = {"installDisk": cluster.topology["nodes"][0]["installDisk"]}
    cluster.topology["nodes"] = [server(CONTROL_PLANE, 11) | disk, server(WORKER, 21) | disk]
    shutil.rmtree(cluster.project / "patches/node")  # They are for the nodes of other stacks.
    cluster.write()
    try:
        cluster.start()
        discover(cluster, history)
        cluster.topology["nodes"].append(server(SPARE, 22) | disk)
        cluster.save()
        fail_twice_and_finish(cluster, history)
        with cluster.monitor(write_canaries, talos_identity(cluster.run.folder), ADDRESS):
            cluster.cli("etcd", "snapshot")
        yield cluster
    finally:
        cluster.down()


def discover(cluster, history):
    disks = {name: cluster.node(name).pop("installDisk") for name in (CONTROL_PLANE, WORKER)}
    cluster.save()
    assert (cluster.run.folder / "bmc/indicators.sqlite").exists(), "two first requests would race to create it"
    history.discovery = cluster.cli("discover", "--boot", "--write")
    for name, disk in disks.items():
        cluster.node(name)["installDisk"] = disk
    cluster.save()
    history.doctor = cluster.cli_result("doctor").stdout


def fail_twice_and_finish(cluster, history):
    """The first attempt fails before the bootstrap, and the second after it."""

    def update(*, fails, **topology):
        cluster.topology |= topology
        cluster.write()
        history.events.append([entry["event"] for entry in cluster.journal()])
        history.attempts.append(cluster.up(fails=fails))

    cluster.patch("controlplane/71-flag.yaml", document("KubeAPIServerConfig", extraArgs={"no-such-flag": "1"}))
    waivers = [{"check": "unknown-argument", "reason": "the API server is meant to fail"}]
    update(fails=True, versions=DEFAULT | {"kubernetes": UNRELEASED}, waivers=waivers, rollout={"timeout": 180})
    update(fails=True, versions=dict(DEFAULT))
    (cluster.project / "patches/controlplane/71-flag.yaml").unlink()
    update(fails=False, waivers=[])
    history.events.append([entry["event"] for entry in cluster.journal()])
    history.bmc_actions = {node["name"]: bmc_actions(cluster, node["name"]) for node in cluster.topology["nodes"]}


def bmc_actions(cluster, name, since=0):
    return [it["what"] for it in cluster.journal()[since:] if (it["event"], it["machine"]) == ("bmc-action", name)]


def assert_matches_files(cluster):
    status = json.loads(cluster.cli_result("status", "--output", "json").stdout)
    assert (status["todo"], status["findings"]) == ([], [])
    assert cluster.journal("violation") == [] and [entry["what"] for entry in cluster.journal("defect")] == []


def request_rotation(cluster, *kinds):
    cluster.topology["secrets"] = {"rotations": dict.fromkeys(kinds, 1)}
    cluster.write()


def stored_secrets(cluster):
    """Return the secrets that rotations have generated, and the control plane's config, as the state has them."""
    state = {(item["type"], item["urn"].rpartition("::")[2]): item for item in cluster.state(show_secrets=True)}
    config = state[tokens.CONFIGURATION_APPLY, CONTROL_PLANE]["inputs"]["machineConfigurationInput"]["plaintext"]
    return state[tokens.ROTATED_SECRETS, "rotated-secrets"]["outputs"], parse_configuration(json.loads(config))


def test_each_correction_takes_the_first_update_to_its_next_stage(cluster, history):
    pull, flag, _ = history.attempts
    assert f"/kubelet:{UNRELEASED}: not found; correct versions.kubernetes" in pull
    assert "kube-apiserver has exited; its last error: Error: unknown flag" in flag
    assert [events.count("etcd-bootstrap") for events in history.events] == [0, 0, 1, 1]
    assert_matches_files(cluster)


def test_each_server_is_booted_once_by_discover_or_by_the_update_and_its_iso_is_ejected(cluster, history):
    assert_documented("redfish-discover", history.discovery)
    assert_documented("redfish-doctor", history.doctor)
    discovered = history.events[0]
    assert discovered.count("bmc-action") == 2 * len(BOOT) and {"wiped", "configuration"}.isdisjoint(discovered)
    assert history.bmc_actions == {name: [*BOOT, *INSTALL] for name in (CONTROL_PLANE, WORKER, SPARE)}


def test_dead_nodes_keep_a_rotation_from_beginning_and_are_replaced_or_retired(cluster):
    since = len(cluster.journal())
    for name in (WORKER, SPARE):
        cluster.power(name, "off")
    cluster.topology["rollout"]["timeout"] = 5
    request_rotation(cluster, "talos")
    try:
        error = cluster.up(fails=True)
    finally:
        cluster.topology["rollout"]["timeout"] = 180
        del cluster.topology["secrets"]
    assert "nothing was changed: the rotation of the Talos CA needs every node" in error
    assert cluster.machines_with("configuration", since) == []

    cluster.node(SPARE)["retire"] = True
    cluster.write()
    cluster.cli("replace", WORKER, "--yes")
    assert cluster.machines_with("wiped", since) == cluster.machines_with("installed", since) == [WORKER]
    assert set(cluster.machines_with("bmc-action", since)) == {WORKER}
    assert_matches_files(cluster)


def test_killed_rotation_of_all_secrets_resumes_with_the_same_new_ones_and_exposes_none(cluster):
    since = len(cluster.journal())
    request_rotation(cluster, *KINDS)
    with ProcessWatcher() as processes:
        kill_and_recover(cluster, "configuration", 8)
        generated, old = stored_secrets(cluster)
        output = cluster.up()
    generated_after, new = stored_secrets(cluster)
    assert generated_after == generated, "a resumed update must not generate another CA"
    for path in (("machine",), ("cluster",), ("cluster", "etcd")):
        assert new.key_pair(*path, "ca").crt != old.key_pair(*path, "ca").crt and not new.find(*path, "acceptedCAs")
    assert new.find("cluster", "token") != old.find("cluster", "token")
    assert cluster.machines_with("reboot", since) == cluster.machines_with("bmc-request", since) == []
    assert_matches_files(cluster)
    exposed = [("the output", output.encode()), *leftover_files(cluster.run.folder, cluster.project)]
    secrets = secrets_of(cluster)
    assert "talos-stacks:bmcPassword" in secrets.values()
    assert leaks(secrets, [*exposed, *processes.exposed()]) == []


def test_update_stops_after_the_loss_of_etcd_until_the_restore_that_it_names(cluster):
    since = len(cluster.journal())
    cluster.call(reset_node, cluster.talosconfig(), ADDRESS)
    eventually(lambda: cluster.machines_with("maintenance", since), what="maintenance mode")
    with cluster.confirming(CONTROL_PLANE):  # Without a preview, the refresh stores that the node was reset.
        error = cluster.pulumi(*UP, "--refresh", fails=True)
    variable, snapshot = re.search(
        r"run `(\S+) [^`]*talos-stacks etcd restore [^`]*?(\S+-\d{8}T\d{6}Z[\w.]+)", error
    ).groups()
    assert variable.endswith(f"={CONTROL_PLANE}") and cluster.machines_with("configuration", since) == []

    since = len(cluster.journal())
    with cluster.confirming(CONTROL_PLANE):
        cluster.cli("etcd", "restore", snapshot, "--yes")
    assert "the state has it as reset" in cluster.up(fails=True)
    cluster.cli("up", "--yes")
    assert cluster.machines_with("etcd-restored", since) == [CONTROL_PLANE] and not cluster.machines_with(
        "reset", since
    )
    canaries = cluster.call(read_canaries, talos_identity(cluster.run.folder), ADDRESS)
    assert canaries and canaries == list(range(len(canaries))), "the snapshot must have all writes up to one moment"
    assert_matches_files(cluster)


def test_plain_destroy_deletes_nothing_or_everything(cluster):
    """This test ends the cluster, so it comes last."""
    since = len(cluster.journal())
    urns = {item["urn"] for item in cluster.state() if not item["type"].startswith(tokens.PROVIDER_PREFIX)}
    (kubeconfig,) = [urn for urn in urns if urn.endswith("::kubeconfig")]
    cluster.pulumi(*DESTROY, "--exclude-protected")
    assert "are protected" in cluster.pulumi(*DESTROY, "--continue-on-error", fails=True)
    cluster.pulumi("state", "unprotect", "--yes", kubeconfig)
    assert "are protected" in cluster.pulumi(*DESTROY, "--exclude-protected", fails=True)
    target = ("--target", f"**::{WORKER}", "--target-dependents", "--continue-on-error")
    assert "would leave a part of the cluster" in cluster.pulumi(*DESTROY, "--ignore-protect", *target, fails=True)
    assert {item["urn"] for item in cluster.state()} >= urns and cluster.machines_with("reset", since) == []

    output = cluster.pulumi(*DESTROY, "--ignore-protect", "--refresh", "--parallel", "1")
    assert "warning" not in output, output
    assert cluster.state() == [] and cluster.journal("violation") == []
    running = {node["name"] for node in cluster.topology["nodes"] if not node.get("retire")}
    assert set(cluster.machines_with("reset", since)) == running
