"""A stack file against what is on record of its cluster."""

import copy
import re
import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pulumi
import pytest
import yaml

from components.changes.analysis import Edits, Words
from components.changes.node_removal import replaced
from components.state.deployed import Applied, Images, Record, Running
from talos_stacks.findings import Finding
from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.machineconfig.checks.configuration import made
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.secrets_source import SecretsSource, secrets_source
from tests.migration.kubeadm.authorities import TOKEN, pki, write

ROOT = Path(__file__).parents[3]
SECRET = {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270"}
PARENT = "urn:pulumi:lab::talos-stacks::talos-stacks:index:Cluster$talos-stacks:index:BringUp"
Edit = Callable[[Any], Any]


def raw() -> Any:
    return yaml.safe_load((ROOT / "Pulumi.lab.yaml").read_text())["config"]["talos-stacks:cluster"]


def plan(edit: Edit = lambda cluster: None, patches: Path = ROOT / "patches") -> Plan:
    cluster = raw()
    edit(cluster)
    return make_plan(cluster, patches=patches)


def state(
    applied: Plan,
    *,
    bootstrapped: bool = True,
    contract: str | None = "v1.13",
    runs: str | None = "v1.13.9",
    members: bool = True,
) -> list[dict[str, Any]]:
    """What the engine has on record of a plan that was brought up; the machines are known to run the version `runs`."""

    def resource(kind: str, name: str, **properties: Any) -> dict[str, Any]:
        return {"urn": f"{PARENT}${kind}::{name}", "type": kind, **properties}

    found: list[dict[str, Any]] = [{"urn": f"{PARENT}::bring-up", "type": "talos-stacks:index:BringUp"}]
    recorded = {"importFrom": applied.topology.secrets.import_from or "", "architecture": applied.topology.architecture}
    found[0] |= {"outputs": {"contract": contract, **recorded}} if contract else {}
    for node in applied.topology.nodes:
        if members:
            found.append(resource("talos-lifecycle:index:Membership", node.name))
        final = made(applied.topology, node, applied.patches[node.name])
        assert not isinstance(final, Finding)
        text = {**SECRET, "plaintext": yaml.safe_dump(final.text, default_style='"', width=10**9).strip()}
        inputs = {"node": str(node.address), "machineConfigurationInput": text}
        found.append(resource("talos:machine/configurationApply:ConfigurationApply", node.name, inputs=inputs))
        if runs:
            outputs = {"version": runs, "schematic": applied.schematics[node.name].id}
            found.append(resource("talos-lifecycle:index:Release", node.name, outputs=outputs))
    if bootstrapped:
        client = {"host": applied.topology.endpoint.url}
        found += [
            resource(
                "talos:machine/bootstrap:Bootstrap",
                "bootstrap",
                inputs={"node": str(applied.topology.bootstrap.address)},
            ),
            resource(
                "talos:cluster/kubeconfig:Kubeconfig", "kubeconfig", outputs={"kubernetesClientConfiguration": client}
            ),
        ]
    return found


def edits(
    edit: Edit,
    *,
    then: Plan | None = None,
    patches: Path = ROOT / "patches",
    imported: SecretsSource | None = None,
    **options: Any,
) -> Edits:
    record = Record()
    record.read(pulumi.StateMigrationArgs(PARENT, copy.deepcopy(state(then or plan(), **options))))
    words = Words(leaves="; it is yours", readdressed="it keeps the old one", renamed="its pool is another one")
    return Edits(record, plan(edit, patches), words, imported)


def refused(edit: Edit, **options: Any) -> list[str]:
    return [str(fault) for fault in edits(edit, **options).refused]


def warned(edit: Edit, **options: Any) -> list[str]:
    found = edits(edit, **options)
    assert found.refused == []
    return [str(fault) for fault in found.warnings]


def versions(**changes: str) -> Edit:
    return lambda cluster: cluster["versions"].update(changes)


def network(**changes: Any) -> Edit:
    return lambda cluster: cluster["network"].update(changes)


def without(*names: str) -> Edit:
    return lambda cluster: cluster.update(nodes=[node for node in cluster["nodes"] if node["name"] not in names])


def node(index: int, **changes: str | bool) -> Edit:
    return lambda cluster: cluster["nodes"][index].update(changes)


def test_the_same_stack_file_is_neither_refused_nor_warned_of() -> None:
    found = edits(lambda cluster: None)
    assert (found.refused, found.warnings) == ([], [])


def test_those_that_are_missing_are_named_in_the_same_order_whatever_the_order_in_the_state() -> None:
    record = Record()
    record.read(pulumi.StateMigrationArgs(PARENT, state(plan())[::-1]))
    words = Words(leaves="; it is yours", readdressed="it keeps the old one")
    (fault,) = Edits(record, plan(without("lab-controlplane-02", "lab-controlplane-01")), words, None).refused
    assert fault.message.startswith(
        "lab-controlplane-01 (127.0.10.11) and lab-controlplane-02 (127.0.10.12) are missing"
    )


def test_a_snapshot_to_start_from_is_left_in_the_file_or_said_to_come_too_late() -> None:
    def edit(cluster: dict[str, Any]) -> None:
        cluster["bootstrap"] = {"recoverFrom": "one.db.age"}

    assert warned(edit) == [
        "bootstrap.recoverFrom: one.db.age is for a new cluster, and this one lives: nothing is restored; take it out;"
        " `talos-stacks etcd restore` is for a cluster whose etcd has lost its majority for good"
    ]
    found = edits(edit)
    found.record.recover_from = "one.db.age"
    assert found.warnings == []


def imports(file: str) -> Edit:
    return lambda cluster: cluster.update(secrets={"importFrom": file})


def test_secrets_of_another_cluster_are_said_not_to_be_imported_and_its_own_are_not() -> None:
    other = SecretsSource(Path("other.yaml"), authorities=frozenset({"another", "one"}))
    assert warned(imports("other.yaml"), imported=other) == [
        "secrets.importFrom: other.yaml has other CAs than this cluster, which keeps its own secrets: nothing is"
        " imported; take it out, or name what this cluster was made with"
    ]
    own = replace(other, authorities=edits(lambda cluster: None).record.authorities)
    assert len(own.authorities) == 2 and warned(imports("own.yaml"), imported=own) == []
    assert edits(lambda cluster: None, then=plan(imports("own.yaml"))).notes == [
        "this cluster keeps the machine secrets that it has; none are generated"
    ]


def test_a_cluster_has_the_cas_of_the_file_that_it_was_made_with(tmp_path: Path) -> None:
    secrets = generate_secrets("v1.13")
    (tmp_path / "own.yaml").write_text(write_secrets_yaml(secrets))
    source = secrets_source(plan(imports("own.yaml")).topology, tmp_path, {})
    args = GenerateArgs("demo", "https://192.0.2.1:6443", "worker", secrets, talos_version="v1.13")
    assert source and source.authorities == Applied("", "", generate_configuration(args)).authorities != frozenset()


def test_a_kubeadm_pki_is_known_by_the_ca_of_kubernetes_alone(tmp_path: Path) -> None:
    write(pki(), tmp_path / "pki")
    source = secrets_source(plan(imports("pki")).topology, tmp_path, {"bootstrapToken": TOKEN})
    assert source and len(source.authorities) == 1


def test_another_node_for_the_bootstrap_is_said_to_start_nothing() -> None:
    assert warned(lambda cluster: cluster.update(bootstrapNode="lab-controlplane-02")) == [
        "bootstrapNode: lab-controlplane-02 is for a new cluster, and the etcd of this one was started at 127.0.10.11:"
        " nothing is started; take it out"
    ]
    assert warned(lambda cluster: cluster.update(bootstrapNode="lab-controlplane-01")) == []


def test_another_architecture_is_said_to_change_no_machine() -> None:
    assert warned(lambda cluster: cluster.update(architecture="arm64")) == [
        "architecture: arm64 is not what the machines of this cluster were installed for (amd64), and changes none of"
        " them; put amd64 back"
    ]


def test_of_a_cluster_that_was_not_bootstrapped_nothing_is_said() -> None:
    found = edits(without("lab-controlplane-02", "lab-worker-01"), bootstrapped=False)
    assert (found.refused, found.warnings) == ([], [])


def test_a_cluster_lives_on_when_the_node_of_its_bootstrap_was_retired() -> None:
    found = state(plan(), bootstrapped=False)
    found[0]["outputs"] |= {"bootstrap": "machine_bootstrap"}
    record = Record()
    record.read(pulumi.StateMigrationArgs(PARENT, found))
    assert record.lives


@pytest.mark.parametrize(
    ("edit", "said"),
    [
        (
            without("lab-controlplane-02"),
            "nodes: lab-controlplane-02 (127.0.10.12) is missing, but is one of the 3 control planes",
        ),
        (
            without("lab-controlplane-01", "lab-controlplane-02"),
            "nodes: lab-controlplane-01 (127.0.10.11) and lab-controlplane-02 (127.0.10.12) are missing",
        ),
        (node(0, name="lab-controlplane-09"), "nodes: lab-controlplane-01 (127.0.10.11) is missing"),
        (
            without("lab-worker-01"),
            "nodes: lab-worker-01 (127.0.10.21) is missing, but is a worker of this cluster; put it back; to retire it,"
            " add `retire: true` to it and run `up`",
        ),
        (
            without("lab-worker-01", "lab-worker-02"),
            "nodes: lab-worker-01 (127.0.10.21) and lab-worker-02 (127.0.10.22) are missing, but are workers of this",
        ),
        (
            node(2, role="worker"),
            "nodes[2].role: worker is not what lab-controlplane-03 was installed as (controlplane",
        ),
        (
            node(3, role="controlplane"),
            "nodes[3].role: controlplane is not what lab-worker-01 was installed as (worker)",
        ),
        (
            node(1, address="127.0.10.19"),
            "nodes[1].address: 127.0.10.19 is not where lab-controlplane-02 lives (127.0.10.12)",
        ),
        (
            node(4, address="127.0.10.29"),
            "nodes[4].address: 127.0.10.29 is not where lab-worker-02 lives (127.0.10.22)",
        ),
        (
            network(podSubnets=["10.200.0.0/16"]),
            "network.podSubnets: 10.200.0.0/16 is not what this cluster was created",
        ),
        (
            network(serviceSubnets=["10.112.0.0/12"]),
            "network.serviceSubnets: 10.112.0.0/12 is not what this cluster was created with",
        ),
        (versions(contract="v1.12"), "versions.contract: v1.12 is not what this cluster was created with (v1.13)"),
        (versions(kubernetes="v1.35.9"), "versions.kubernetes: v1.35.9 is a minor version or more below v1.36.2"),
    ],
)
def test_what_a_living_cluster_cannot_take_is_refused_with_its_path_and_value(edit: Edit, said: str) -> None:
    (fault,) = refused(edit)
    assert fault.startswith(said)


def test_everything_is_refused_at_once() -> None:
    def edit(cluster: Any) -> None:
        node(1, address="127.0.10.19")(cluster)
        node(4, address="127.0.10.29")(cluster)
        versions(contract="v1.12", kubernetes="v1.34.1")(cluster)
        without("lab-controlplane-03")(cluster)

    assert [fault.partition(":")[0] for fault in refused(edit)] == [
        "nodes",
        "nodes[1].address",
        "nodes[3].address",
        "versions.contract",
        "versions.kubernetes",
    ]


@pytest.mark.parametrize(
    ("then", "now", "words"),
    [
        ("v1.34.2", "v1.36.1", "more than one minor version above v1.34.2"),
        ("v1.33.2", "v1.36.1", "more than one minor version above v1.33.2"),
        ("v1.35.2", "v1.36.1", None),
        ("v1.36.2", "v1.36.1", None),
        ("v1.36.1", "v1.36.2", None),
        ("v1.36.1", "v1.35.4", "a minor version or more below v1.36.1"),
    ],
)
def test_kubernetes_goes_up_one_minor_version_at_a_time(then: str, now: str, words: str | None) -> None:
    found = refused(versions(kubernetes=now), then=plan(versions(kubernetes=then)))
    assert [fault for fault in found if words is None or words not in fault] == []
    assert bool(found) is (words is not None)


def test_what_another_kubernetes_does_to_which_machines_is_said_in_its_order() -> None:
    found = edits(versions(kubernetes="v1.36.1"), then=plan(versions(kubernetes="v1.35.2")))
    (note,) = found.notes
    assert note == (
        "Kubernetes v1.35.2 to v1.36.1: kube-apiserver, kube-controller-manager, kube-scheduler and kube-proxy on"
        " lab-controlplane-01, lab-controlplane-02 and lab-controlplane-03, one component after the other and one"
        " control plane at a time; then 5 kubelets, one at a time; nothing reboots"
    )
    assert edits(versions(kubernetes="v1.35.2"), then=plan(versions(kubernetes="v1.35.2"))).notes == []


def test_a_worker_that_somebody_gave_another_kubelet_is_said_alone() -> None:
    found = edits(versions(kubernetes="v1.36.1"), then=plan(versions(kubernetes="v1.36.1")))
    found.record.kubernetes["lab-worker-02"] = {"kubelet": "ghcr.io/siderolabs/kubelet:v1.36.0"}
    assert found.notes == ["Kubernetes v1.36.0 to v1.36.1: 1 kubelet, one at a time; nothing reboots"]


def test_what_a_killed_run_left_in_between_is_judged_by_each_component() -> None:
    found = edits(versions(kubernetes="v1.36.1"), then=plan(versions(kubernetes="v1.36.1")))
    images = {
        "kube-apiserver": "registry.k8s.io/kube-apiserver:v1.36.1",
        "kubelet": "ghcr.io/siderolabs/kubelet:v1.34.9",
    }
    found.record.kubernetes["lab-controlplane-02"] = images
    (fault,) = map(str, found.refused)
    assert "v1.36.1 is more than one minor version above v1.34.9, which lab-controlplane-02 run" in fault


def test_a_flag_that_the_version_has_no_more_is_refused_while_machines_have_it(patches: Path) -> None:
    (patches / "all/90-gate.yaml").write_text(
        "machine: {kubelet: {extraArgs: {feature-gates: HonorPVReclaimPolicy=true}}}\n"
    )
    then = plan(versions(kubernetes="v1.35.2"), patches)
    (fault,) = refused(versions(kubernetes="v1.36.1"), then=then)
    assert fault.startswith(
        "versions.kubernetes: v1.36.1 does not start with the feature gate HonorPVReclaimPolicy of kubelet, which is"
        " gone since v1.36, and lab-controlplane-01, "
    )
    assert "(machine.kubelet.extraArgs.feature-gates); take it out and run `up` with the version of before" in fault
    assert refused(versions(kubernetes="v1.35.3"), then=then) == []


@pytest.fixture
def patches(tmp_path: Path) -> Path:
    return shutil.copytree(ROOT / "patches", tmp_path / "patches")


@pytest.mark.parametrize(
    ("patch", "check"),
    [
        ("kubelet:\n    image: ghcr.io/siderolabs/kubelet:v1.34.1\n", "topology-owned"),
        ("install:\n    image: registry.example.internal/installer:v1.13.9\n", "installer"),
    ],
    ids=["kubelet", "installer"],
)
def test_an_image_that_a_patch_sets_with_a_waiver_is_no_edit(patch: str, check: str, patches: Path) -> None:
    (patches / "worker/70-own.yaml").write_text(f"machine:\n  {patch}")

    def waived(cluster: Any) -> None:
        cluster["waivers"] = [{"check": check, "reason": "a node that waits"}]

    assert warned(waived, then=plan(waived, patches), patches=patches) == []


def noted(edit: Edit, **options: Any) -> list[str]:
    found = edits(edit, **options)
    assert (found.refused, found.warnings) == ([], [])
    return found.notes


def test_an_upgrade_is_said_once_with_its_machines_and_what_happens_to_them() -> None:
    (said,) = noted(versions(talos="v1.13.10"))
    assert said == (
        "Talos v1.13.9 to v1.13.10 on lab-controlplane-01, lab-controlplane-02, lab-controlplane-03, lab-worker-01 and"
        " lab-worker-02: each installs it, its pods are moved away and it reboots; one control plane at a time, then 1"
        " worker at a time"
    )


def test_a_newer_talos_can_be_tried_on_some_machines_first() -> None:
    def canary(cluster: Any) -> None:
        cluster["images"]["canary"] = cluster["images"]["default"] | {"talos": "v1.14.0"}
        cluster["nodes"][-1]["image"] = "canary"

    (said,) = noted(canary)
    assert said.startswith("Talos v1.13.9 to v1.14.0 on lab-worker-02: ")
    (fault,) = refused(canary, runs="v1.12.4")
    assert fault.startswith(
        "images.canary.talos: v1.14.0 cannot be given to lab-worker-02; it runs v1.12.4, and goes up"
    )


def test_only_machines_that_run_something_else_are_named() -> None:
    found = edits(versions(talos="v1.13.10"))
    for name in ("lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03", "lab-worker-01"):
        found.record.releases[name] = Running("v1.13.10", found.plan.schematics[name].id)
    (said,) = found.notes
    assert said.startswith("Talos v1.13.9 to v1.13.10 on lab-worker-02: ")


def test_what_a_refresh_saw_is_brought_back() -> None:
    (said,) = noted(lambda cluster: None, runs="v1.13.7")
    assert said.startswith("Talos v1.13.7 to v1.13.9 on lab-controlplane-01, ")


@pytest.mark.parametrize(
    ("runs", "wanted", "why"),
    [
        ("v1.11.6", "v1.13.9", "it runs v1.11.6, and goes up one minor version at a time: to the newest v1.12 first"),
        ("v1.14.2", "v1.12.9", "it runs v1.14.2, and goes back one minor version at most"),
    ],
)
def test_a_step_that_talos_does_not_take_is_refused(runs: str, wanted: str, why: str) -> None:
    def now(cluster: Any) -> None:
        versions(talos=wanted, kubernetes="v1.34.1", contract="v1.12")(cluster)

    (fault,) = refused(now, then=plan(now), runs=runs, contract="v1.12")
    assert fault == (
        f"versions.talos: {wanted} cannot be given to lab-controlplane-01, lab-controlplane-02, lab-controlplane-03,"
        f" lab-worker-01 and lab-worker-02; {why}"
    )


def test_a_talos_that_does_not_take_the_kubernetes_that_runs_is_refused_also_where_both_change() -> None:
    def then(cluster: Any) -> None:
        versions(talos="v1.13.9", kubernetes="v1.31.2")(cluster)

    (fault,) = refused(versions(talos="v1.14.1", kubernetes="v1.32.1"), then=plan(then))
    assert fault.startswith("versions.talos: v1.14.1 does not take Kubernetes v1.31.2, which lab-controlplane-01, ")
    assert fault.endswith("run (it takes v1.32 to v1.37); bring Kubernetes there first, in a run of its own")


def test_machines_of_which_nothing_is_known_are_said_to_be_asked() -> None:
    (said,) = warned(lambda cluster: None, runs=None)
    assert said.startswith("versions.talos: v1.13.9 is not known to run on lab-controlplane-01, ")
    assert "`up` asks them, and upgrades those that run something else" in said

    def canary(cluster: Any) -> None:
        cluster["images"]["canary"] = cluster["images"]["default"] | {"talos": "v1.13.10"}
        cluster["nodes"][-1]["image"] = "canary"

    _, other = warned(canary, runs=None)
    assert other.startswith("images.canary.talos: v1.13.10 is not known to run on lab-worker-02: ")


def test_of_many_machines_five_are_counted_out() -> None:
    def many(cluster: Any) -> None:
        last = cluster["nodes"][-1]
        cluster["nodes"] += [last | {"name": f"w-{n}", "address": f"127.0.10.{n}"} for n in range(30, 40)]

    def now(cluster: Any) -> None:
        many(cluster)
        versions(talos="v1.13.10")(cluster)

    (said,) = noted(now, then=plan(many))
    assert "lab-controlplane-01, lab-controlplane-02, lab-controlplane-03, lab-worker-01 and 11 more" in said


def test_other_extensions_are_an_upgrade_too() -> None:
    (said,) = noted(lambda cluster: cluster["images"]["default"]["extensions"].pop())
    assert re.match(r"Talos v1\.13\.9 with other extensions or kernel arguments \(\w{8} to \w{8}\) on lab-", said)


def test_a_worker_that_leaves_is_drained_reset_and_forgotten_in_this_order() -> None:
    (said,) = noted(node(3, retire=True))
    assert said == (
        "lab-worker-01 (127.0.10.21) leaves, after everything else is done: its pods are moved away (at most 300 s),"
        " the machine is reset, its Node is deleted; it is yours"
    )


def test_a_control_plane_that_retires_is_said_with_the_majority_that_stays_and_after_the_workers() -> None:
    def edit(cluster: Any) -> None:
        node(1, retire=True)(cluster)
        node(4, retire=True)(cluster)

    worker, plane = noted(edit)
    assert worker.startswith("lab-worker-02 (127.0.10.22) leaves")
    assert plane.startswith("lab-controlplane-02 (127.0.10.12) leaves, after everything else is done: its pods are")
    assert "it leaves etcd, where 2 stay and a majority is 2, the machine is reset" in plane


def test_a_machine_that_is_replaced_is_said_to_leave_first_and_to_join_again() -> None:
    topology = plan().topology
    assert replaced(topology, "lab-controlplane-02") == (
        "lab-controlplane-02 (127.0.10.12) leaves, and joins again as a new machine: its pods are moved away (at most"
        " 300 s), it leaves etcd, where 2 stay and a majority is 2, the machine is reset, its Node is deleted"
    )
    assert "etcd" not in replaced(topology, "lab-worker-01")


def test_an_entry_that_has_retired_is_said_to_be_of_no_use() -> None:
    found = edits(node(1, retire=True), then=plan(without("lab-controlplane-02")))
    assert found.refused == [] and found.notes == ["lab-controlplane-02 has retired: its entry can go"]


def test_a_control_plane_of_which_nobody_knows_how_it_would_leave_does_not_retire() -> None:
    (fault,) = refused(node(1, retire=True), members=False)
    assert fault.startswith("nodes[1].retire: true cannot be done yet: how lab-controlplane-02 would leave is not on")


def test_places_are_those_of_the_file_behind_a_node_that_retires() -> None:
    def edit(cluster: Any) -> None:
        node(1, retire=True)(cluster)
        node(3, address="127.0.10.29")(cluster)

    (fault,) = refused(edit)
    assert fault.startswith("nodes[3].address: 127.0.10.29 is not where lab-worker-01 lives")


def test_a_kubeconfig_that_leads_elsewhere_is_said_with_the_command_that_makes_a_new_one() -> None:
    (said,) = warned(lambda cluster: cluster["network"].update(vip="127.0.10.6"))
    assert said.startswith(
        "endpoint: https://127.0.10.6:6443 is not the endpoint in the output kubeconfig (https://127.0.10.5"
    )
    assert f"`pulumi state delete --force '{PARENT}$talos:cluster/kubeconfig:Kubeconfig::kubeconfig'`" in said


def test_a_contract_that_is_not_on_record_yet_is_taken_from_the_stack_file() -> None:
    assert refused(versions(contract="v1.12"), contract=None) == []


def test_no_secret_is_in_what_a_record_shows() -> None:
    record = edits(lambda cluster: None).record
    assert "key:" not in repr(record) and "token" not in repr(record)


def test_images_are_read_of_the_machine_and_of_nothing_that_looks_alike() -> None:
    text = "machine:\n    files:\n        - content: |\n            install:\n                image: no\n"
    assert Images.of(text) == Images("", "")
    text += (
        "    install:\n        disk: /dev/sda\n        extensions:\n            - image: no\n        image: 'yes:v1'\n"
    )
    assert Images.of(text) == Images("yes:v1", "")


def test_another_name_of_the_cluster_is_said_with_what_moves() -> None:
    (warned,) = edits(lambda cluster: cluster.update(name="other")).warnings
    assert str(warned) == (
        "name: other is not the name that this cluster was created with (lab): its pool is another one;"
        " put lab back, unless that is meant"
    )
    assert edits(lambda cluster: cluster.update(name="other"), bootstrapped=False).warnings == []


def test_a_worker_with_another_name_is_the_same_machine_and_stays() -> None:
    found = edits(node(4, name="lab-worker-2x"))
    assert found.refused == [] and found.notes == []
    assert [str(each) for each in found.warnings] == [
        "nodes[4].name: lab-worker-2x is another name for the machine of lab-worker-02 (127.0.10.22), which runs on:"
        " its pods are restarted, and not moved away before; the Node lab-worker-02 is deleted; to have it emptied and"
        " reset, let lab-worker-02 leave first, and add lab-worker-2x in the next run"
    ]


def test_a_machine_that_leaves_does_not_become_a_control_plane_or_a_second_vm() -> None:
    def edit(cluster: dict[str, Any]) -> None:
        cluster["nodes"].append({**cluster["nodes"].pop(4), "name": "x", "role": "controlplane"})

    (fault,) = edits(edit).refused
    assert "127.0.10.22 of x is where lab-worker-02 lives, which leaves: a machine keeps its role until it is" in str(
        fault
    )
    renamed = edits(node(4, name="lab-worker-2x"))
    (fault,) = replace(renamed, words=replace(renamed.words, made_anew="two VMs would have it")).refused
    assert str(fault) == (
        "nodes[4].address: 127.0.10.22 of lab-worker-2x is where lab-worker-02 lives, which leaves: two VMs would have"
        " it; put lab-worker-02 back; or let it leave first, and add lab-worker-2x in the next run (docs/operations.md,"
        " Retiring a node)"
    )
    (fault,) = edits(node(1, name="lab-controlplane-2x")).refused
    assert "lab-controlplane-02 (127.0.10.12) is missing" in str(fault)
