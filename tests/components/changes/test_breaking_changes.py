"""Changes of read-once fields that break a running cluster, and their reverts."""

from dataclasses import replace

import pytest
from talos_stacks.components.changes.analysis import next_record
from talos_stacks.components.changes.change import Observations, StackChange
from talos_stacks.components.changes.read_once import check_breaking_changes

from talos_stacks.machineconfig import make_plan
from talos_stacks.state.update_records import BegunUpdate, ChangeRecord, Targets
from tests.components.changes.small_stacks import HOLD, RETIRE, Small, assert_reports, waivers
from tests.components.changes.support import (
    PLATFORM,
    ROOT,
    after,
    change_of,
    combined,
    deployed_resources,
    errors,
    errors_for,
    lab_plan,
    network,
    notes,
    read_state,
    waive,
    warnings,
)
from tests.documents import document
from tests.machineconfig.homelab import DISK, three_nodes
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = pytest.mark.slow

DOMAIN = network(dnsDomain="corp.internal")
WAIVER = waive("breaking-change")
CONTROL_PLANE = "lab-controlplane-01"


def with_state(change, **values):
    return replace(change, state=replace(change.state, **values))


@pytest.mark.parametrize("start", [DEFAULT, CONTRACT_1_13], ids=["documents", "fields"])
def test_dns_domain_is_rejected_once_for_all_nodes(start):
    (error,) = errors_for(DOMAIN, start=start)
    assert error.startswith("network.dnsDomain: corp.internal is not the domain of this cluster (cluster.local): ")
    assert error.endswith("[breaking-change]")
    assert errors_for(DOMAIN, start=start, bootstrapped=False) == []


def test_waived_change_can_be_reverted_and_its_repetition_is_rejected():
    waived = change_of(combined(DOMAIN, WAIVER))
    assert warnings(waived) == [] and "restart all pods" in notes(waived)[0]
    assert errors(after(waived, DOMAIN)) == []
    assert errors(after(waived, network(dnsDomain="third.internal"))) != []
    assert errors(after(after(waived), DOMAIN)) == errors_for(DOMAIN)


def test_waiver_for_one_node_does_not_cover_the_others():
    waivers = [{"check": "breaking-change", "node": CONTROL_PLANE, "reason": "planned"}]
    assert errors_for(combined(DOMAIN, lambda cluster: cluster.update(waivers=waivers))) != []


@pytest.mark.parametrize(
    ("was_modified", "is_complete", "passes"), [(True, False, True), (False, False, False), (True, True, False)]
)
def test_default_domain_is_a_revert_only_if_an_earlier_release_may_have_changed_it(was_modified, is_complete, passes):
    resources = deployed_resources(lab_plan(DOMAIN))
    times = {"created": "2026-01-01T00:00:00Z", "modified": f"2026-01-0{1 + was_modified}T00:00:00Z"}
    state = replace(read_state([item | times for item in resources]), record=ChangeRecord(is_complete=is_complete))
    assert (errors(StackChange(state, lab_plan(), PLATFORM)) == []) is passes


def test_unrecorded_change_that_reached_one_node_can_be_reverted_but_not_finished():
    other = network(dnsDomain="other.internal")
    first, second = (change_of(deployed=lab_plan(edit)).state for edit in (DOMAIN, other))
    targets = {name: Targets([node.text]) for name, node in second.nodes.items()}
    nodes = {**first.nodes, CONTROL_PLANE: second.nodes[CONTROL_PLANE]}
    state = replace(first, nodes=nodes, begun=BegunUpdate(targets, is_unfinished=True))
    assert errors(StackChange(state, lab_plan(DOMAIN), PLATFORM)) == []
    assert errors(StackChange(state, lab_plan(other), PLATFORM)) != []


def test_other_secret_is_rejected_without_showing_it():
    change = change_of()
    old = change.state.nodes[CONTROL_PLANE]
    secret = str(old.configuration.find("cluster", "secret"))
    other = secret[:-5] + ("AAAA=" if secret[-5:] != "AAAA=" else "BBBA=")
    configs = {CONTROL_PLANE: old.text.replace(secret, other)}
    (error,) = errors(replace(change, observed=Observations(configs_with_secrets=configs)))
    assert "nodes with different values cannot discover each other" in error
    assert secret[:20] not in error


def test_filesystem_changes_only_to_what_the_node_reports():
    old, new = (
        make_plan(three_nodes(worker=DISK, filesystem=filesystem), patches=ROOT / "patches")
        for filesystem in ("xfs", "ext4")
    )
    change = replace(change_of(deployed=old), plan=new)
    (error,) = errors(change)
    assert error.startswith("platform.volumes.longhorn: ext4 is not what the volume longhorn was created with (xfs)")
    assert errors(replace(change, observed=Observations(harmless_volumes={("gpu", "longhorn")}))) == []
    silent = replace(change, observed=Observations(silent_nodes={"gpu"}))
    assert "if this is a revert, make gpu reachable" in errors(silent)[0]

    record = ChangeRecord().with_earlier("UserVolumeConfig/longhorn:filesystem.type on gpu", "ext4")
    assert errors(with_state(silent, record=record)) == []
    assert errors(with_state(change, record=record)) == [error]


def volume(serial="S1", volume_type="disk"):
    selector = {"diskSelector": {"match": f'disk.serial == "{serial}"'}}
    provisioning = {} if volume_type == "directory" else {"provisioning": selector}
    return document("UserVolumeConfig", name="own", volumeType=volume_type, **provisioning)


@pytest.mark.parametrize("new", [volume(serial="S2"), volume(volume_type="directory")], ids=["disk", "type"])
def test_volume_cannot_move_away_from_its_data(patches, new):
    patch = patches / "worker/70-own.yaml"
    patch.write_text(volume())
    deployed = lab_plan(patches=patches)
    patch.write_text(new)
    error, *_ = errors(change_of(deployed=deployed, patches=patches))
    assert error.startswith("patches/worker/70-own.yaml:") and "(lab-worker-01, lab-worker-02): UserVolume" in error
    assert "the data does not move" in error


def with_volume(names, serial, keys=frozendict(), **nodes):
    return Small(names, keys, {"controlplane/70-own.yaml": volume(serial)}, **nodes)


def test_successor_has_its_own_volumes_and_a_held_node_keeps_them(between):
    old = with_volume("cp1", "S1")
    assert_reports(check_breaking_changes(between(old, with_volume("cp1 cp2", "S2", cp1=RETIRE))))
    assert_reports(check_breaking_changes(between(old, with_volume("cp1", "S2", cp1=HOLD))))


def test_revert_of_a_volume_does_not_open_a_way_forward(between):
    first, second = with_volume("cp1", "S1"), with_volume("cp1", "S2")
    record = next_record(between(first, second))
    revert = between(second, first, record=record)
    assert errors(revert) == []
    assert_reports(errors(between(first, second, record=next_record(revert))), "the data does not move")


def test_volume_that_was_reported_as_unharmed_leaves_no_way_back(between):
    change = between(with_volume("cp1", "S1"), with_volume("cp1", "S2"))
    assert next_record(replace(change, observed=Observations(harmless_volumes={("cp1", "own")}))).earlier == {}


def with_other_value(change, *field):
    """Return the change in which the control plane gets another value for a secret."""
    old = change.state.nodes["cp1"]
    value = str(old.configuration.find(*field))
    text = old.text.replace(value, ("B" if value[0] == "A" else "A") + value[1:])
    return replace(change, observed=Observations(configs_with_secrets={"cp1": text}))


@pytest.mark.parametrize(("rotations", "error"), [({"talos": 1}, ""), ({"token": 1}, "rotate-ca talos")])
def test_other_ca_is_accepted_only_from_its_rotation(between, rotations, error):
    change = between(Small("cp1"), Small("cp1", {"secrets.rotations": rotations}))
    assert_reports(check_breaking_changes(with_other_value(change, "machine", "ca", "key")), error)


@pytest.mark.parametrize(("has_arrived", "error"), [(True, ""), (False, "cannot discover each other")])
def test_unrecorded_secret_can_be_reverted_on_the_node_that_got_it(between, has_arrived, error):
    change = between(Small(), Small())
    target = change.state.nodes["cp1"].text if has_arrived else "another config"
    change = with_state(change, begun=BegunUpdate({"cp1": Targets([target])}, is_unfinished=True))
    assert_reports(check_breaking_changes(with_other_value(change, "cluster", "secret")), error)


def test_third_domain_is_no_revert_of_an_unfinished_change(between):
    first, second, third = (Small(keys={"network.dnsDomain": f"{name}.internal"}) for name in ("a", "b", "c"))
    changed = between(second, second).state.nodes["cp1"]
    nodes = {**between(first, first).state.nodes, "cp1": changed}
    begun = BegunUpdate({"cp1": Targets([changed.text])}, is_unfinished=True)
    (error,) = check_breaking_changes(between(first, third, nodes=nodes, begun=begun))
    assert error.location.nodes == ("cp1", "w1")


def test_domain_of_a_patch_is_reported_at_that_patch(between):
    patch = {"all/70-domain.yaml": "cluster: {network: {dnsDomain: corp.internal}}"}
    keys = {"versions": CONTRACT_1_13}
    change = between(Small("cp1", keys), Small("cp1", keys | waivers("topology-owned"), patch))
    assert_reports(check_breaking_changes(change), "patches/all/70-domain.yaml:1")
