"""A user's program that creates the machines with another provider, and takes its CAs from a kubeadm PKI."""

import json
import shlex
from itertools import pairwise

import pytest

from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.migration.secrets_source import pki_files
from talos_stacks.simulator import control
from talos_stacks.simulator.machine.invariants import QUORUM, TWO_DOWN
from tests.docs.outputs import assert_documented
from tests.docs.pages import blocks
from tests.e2e.support.killing import state_file
from tests.e2e.support.own_machines import (
    OwnMachines,
    assert_healthy,
    assert_replaced,
    assert_retired,
    replacing,
    update_inline,
    when,
)
from tests.migration.kubeadm.real import SHARED, certificates, kubeadm
from tools.programs import find_program

pytestmark = pytest.mark.stack

KUBECTL = find_program("kubectl")


@pytest.fixture(scope="module")
def old_cluster(tmp_path_factory):
    """A folder with the `pki` and the `admin.conf` of the real kubeadm."""
    folder = tmp_path_factory.mktemp("kubeadm")
    certificates(SHARED, folder)
    options = ("--config", str(folder / "kubeadm-certificates.yaml"), "--kubeconfig-dir", str(folder))
    kubeadm(SHARED, "init", "phase", "kubeconfig", "admin", *options)
    return folder


@pytest.fixture(scope="module")
def lab(tmp_path_factory, old_cluster):
    """The cluster. Its stack has lost the PKI after the first update, and only cp-3 has a fixed address."""
    machines = {
        "cp-1": {},
        "cp-2": {},
        "cp-3": {"address": "10.40.0.13", "deleteBeforeReplace": True},
        "worker-1": {"disk": "first"},
        "worker-2": {},
    }
    lab = OwnMachines(tmp_path_factory.mktemp("own"), machines)
    lab.start()
    try:
        files = json.dumps(pki_files(old_cluster / "pki"))
        lab.execute("pulumi", "config", "set", "--secret", "own:pki", stdin=files).check_returncode()
        assert "warning" not in lab.up()
        lab.pulumi("config", "rm", "own:pki")
        yield lab
    finally:
        lab.down()


def assert_one_at_a_time(outages):
    assert all(earlier_end < later_start for (_, earlier_end), (later_start, _) in pairwise(sorted(outages))), outages


@pytest.mark.skipif(not KUBECTL, reason="needs kubectl")
def test_admin_conf_of_the_old_cluster_works(lab, old_cluster):
    _, *arguments = shlex.split(blocks("docs/how-to/existing-pki.md", "console")[1].text)
    own = {"admin.conf": str(old_cluster / "admin.conf"), "https://10.9.0.11:6443": "https://10.40.0.5:6443"}
    assert_documented("existing-pki-nodes", lab.command(KUBECTL, *(own.get(word, word) for word in arguments)))


def test_keys_of_the_pki_are_in_neither_the_state_file_nor_a_log(lab, old_cluster):
    files = pki_files(old_cluster / "pki")
    written = "\n".join([state_file(lab).read_text(), *(text for _, text in lab.text_files())])
    for name in ("ca.key", "sa.key"):
        assert files[name].splitlines()[1] not in written and encode_pem(files[name]) not in written


def test_inline_program_resizes_one_drained_machine_at_a_time(lab):
    since, resized = len(lab.journal()), [lab.members()[name] for name in ("cp-2", "worker-1")]
    lab.change("cp-2", "worker-1", size="large")
    lab.change("cp-1", labels={"team": "platform"})
    lab.call(update_inline, str(lab.project))
    entries = lab.journal()[since:]
    assert sorted(lab.machines_with("power-off", since)) == sorted(lab.machines_with("node-cordoned", since)) == resized
    outages = [(when(entries, name, "node-cordoned"), when(entries, name, "node-uncordoned")) for name in resized]
    for name, (start, end) in zip(resized, outages, strict=True):
        assert start < when(entries, name, "power-off") < when(entries, name, "running") < end, name
    assert_one_at_a_time(outages)
    assert_healthy(lab)


@pytest.mark.parametrize(
    ("name", "settings", "message"),
    [
        ("cp-3", {"address": "10.40.0.14"}, "`talos-stacks replace cp-3`"),
        ("worker-1", {"disk": "second", "diskFirst": True}, "delete_before_replace=False"),
    ],
    ids=["own input", "disk that is deleted first"],
)
def test_change_erases_no_machine_that_the_update_does_not_name(lab, name, settings, message):
    since, before = len(lab.journal()), lab.members()
    with lab.trying(name, **settings):
        assert message in lab.up(fails=True)
    assert lab.members() == before and lab.machines_with("node-cordoned", since) == []
    assert_healthy(lab)


def test_machines_are_replaced_one_at_a_time(lab):
    since, old = len(lab.journal()), lab.members()
    names = ("cp-1", "worker-1")
    lab.up(*replacing(*names))
    entries, new, outages = lab.journal()[since:], lab.members(), []
    for name in names:
        assert_replaced(entries, old[name], new[name])
        joined = "etcd-voting" if name.startswith("cp-") else "kubelet-joined"
        outages.append((when(entries, old[name], "node-cordoned"), when(entries, new[name], joined)))
    assert_one_at_a_time(outages)
    assert_healthy(lab)
    assert lab.steps() == {}


def test_machine_that_is_deleted_first_leaves_the_cluster_before_that(lab):
    since, old = len(lab.journal()), lab.members()["cp-3"]
    lab.up(*replacing("cp-3"))
    entries = lab.journal()[since:]
    assert lab.machines_with("deleted", since) == [old]
    assert_retired(entries, old)
    assert when(entries, old, "deleted") < when(entries, lab.members()["cp-3"], "registered")
    assert_healthy(lab)


def test_old_machine_can_be_kept_after_a_failed_replacement(lab, tmp_path):
    since, before = len(lab.journal()), lab.members()
    with lab.trying("cp-2", address="10.40.0.13"):  # The provider fails, because cp-3 has this address.
        lab.up(*replacing("worker-1", "cp-2"), fails=True)
    (new,) = lab.machines().keys() - before.values()
    assert "#keep-a-machine" in lab.up(fails=True)

    exported = json.loads(lab.command("pulumi", "stack", "export"))  # the steps of the manual
    resources = exported["deployment"]["resources"]
    resources[:] = [entry for entry in resources if entry.get("id") != new]
    del next(entry for entry in resources if entry.get("id") == before["worker-1"])["delete"]
    (tmp_path / "state.json").write_text(json.dumps(exported))
    lab.pulumi("stack", "import", "--file", str(tmp_path / "state.json"))
    control.delete_machine(new, at=lab.run.socket)
    lab.up()
    assert lab.members() == before and lab.machines_with("node-cordoned", since) == []
    assert_healthy(lab)


def test_vanished_machine_is_rebuilt_and_retired_node_leaves_before_its_machine(lab):
    since, old = len(lab.journal()), lab.members()
    control.delete_machine(old["worker-1"], at=lab.run.socket)
    lab.change("worker-2", retired=lab.machines()[old["worker-2"]]["address"])
    lab.up("--refresh")
    assert_retired(lab.journal()[since:], old["worker-2"])
    assert lab.members()["worker-1"] != old["worker-1"]
    assert_healthy(lab)


def test_destroy_deletes_every_machine_once_the_protection_is_ignored(lab):
    assert "PULUMI_OPTION_IGNORE_PROTECT=true" in lab.pulumi("destroy", "--yes", "--skip-preview", fails=True)
    assert_healthy(lab)
    lab.command("env", "PULUMI_OPTION_IGNORE_PROTECT=true", "pulumi", "destroy", "--yes", "--skip-preview")
    assert (lab.machines(), lab.state()) == ({}, [])
    assert {entry["invariant"] for entry in lab.journal("violation")} <= {QUORUM, TWO_DOWN}  # All are reset at once.
