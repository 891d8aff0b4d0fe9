"""The raise to contract v1.15, which moves etcd's settings and the seccomp profiles to documents."""

from pathlib import Path

import pytest

from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.pod_impact import pod_impacts
from tests.cli.raise_contract.support import (
    ETCD,
    MANY_FIELDS,
    MORE_KEYS,
    SECCOMP,
    UNAVOIDABLE,
    WITHOUT_NEW_FORM,
    Raise,
    configs_of,
    make_project,
    stack_text,
    texts_of,
    versions_of,
)
from tests.projects import read_files

pytestmark = pytest.mark.slow

TALOS = "v1.15.0"
STACK = stack_text("v1.14", TALOS)
NEW_DEFAULTS = ["disk-smart", "kubeprism-readiness", "trustd-key-usage", "workload-resources"]
PATCH = "controlplane/70-etcd.yaml"
MEMBER = """\
apiVersion: v1alpha1
kind: EtcdMemberConfig
extraArgs:
  election-timeout: "2000" # slow disks
listenSubnets: [10.0.0.8/29]
"""


def test_raise_changes_only_the_form_of_etcds_settings(tmp_path: Path, raise_: Raise) -> None:
    old = texts_of(make_project(tmp_path, {"main": STACK}, {PATCH: ETCD}))
    code, output = raise_()
    assert code == 0, output
    assert (tmp_path / "patches" / PATCH).read_text() == MEMBER
    assert versions_of(tmp_path)["withoutDefaults"] == NEW_DEFAULTS
    new = texts_of(tmp_path)
    assert "kind: EtcdCAConfig" in new["cp1"]
    assert effects_of_texts(old["cp1"], new["cp1"], 15) == ()
    assert changed_bootstrap_fields(old["cp1"], new["cp1"]) == ()
    assert new["w1"] == old["w1"]


def test_accepted_defaults_give_the_config_of_a_new_cluster(tmp_path: Path, raise_: Raise) -> None:
    old = texts_of(make_project(tmp_path, {"main": STACK, "new": stack_text("v1.15", TALOS)}, {}))
    code, output = raise_(*(word for name in NEW_DEFAULTS for word in ("--accept", name)))
    assert code == 0, output
    new = texts_of(tmp_path)
    assert new == texts_of(tmp_path, "new")
    impacts = {effect.impact for name in new for effect in effects_of_texts(old[name], new[name], 15)}
    assert impacts and impacts.isdisjoint({Impact.REBOOT, Impact.IDENTITY})


def test_seccomp_profile_moves_and_fields_of_the_earlier_contract_stay(tmp_path: Path, raise_: Raise) -> None:
    patches = {"all/70-seccomp.yaml": SECCOMP, "all/71-sysctls.yaml": "machine: { sysctls: { vm.swappiness: '10' } }\n"}
    before = configs_of(make_project(tmp_path, {"main": STACK}, patches))["w1"]
    code, output = raise_()
    assert (code, "71-sysctls" in output) == (0, False)
    worker = configs_of(tmp_path)["w1"]
    assert "SeccompProfileConfig/audit.json" in worker.documents
    assert worker.find("machine", "seccompProfiles") == before.find("machine", "seccompProfiles")
    assert {effect.impact for effect in effects_of_texts(before.text, worker.text, 15)} == {Impact.LIVE}
    assert not [*pod_impacts(before.configuration, worker.configuration)]


def test_seccomp_profile_whose_name_no_document_can_have_stays_a_field(tmp_path: Path, raise_: Raise) -> None:
    profile = SECCOMP.replace("audit.json", "audit+log.json")
    make_project(tmp_path, {"main": STACK}, {"all/70-seccomp.yaml": profile, PATCH: ETCD})
    code, output = raise_()
    assert code == 0, output
    assert read_files(tmp_path / "patches") == {"all/70-seccomp.yaml": profile.encode(), PATCH: MEMBER.encode()}


@pytest.mark.parametrize("patches", [MANY_FIELDS, WITHOUT_NEW_FORM], ids=["converted", "kept parts"])
def test_older_cluster_keeps_what_it_has_declined(tmp_path: Path, raise_: Raise, patches: dict[str, str]) -> None:
    make_project(tmp_path, {"main": stack_text("v1.13", TALOS) + MORE_KEYS}, {**patches, PATCH: ETCD})
    code, output = raise_(*(UNAVOIDABLE if patches is MANY_FIELDS else ()))
    assert code == 0, output
    declined, files = versions_of(tmp_path)["withoutDefaults"], read_files(tmp_path / "patches")
    assert files[PATCH] == ETCD.encode()
    code, output = raise_()
    assert code == 0, output
    assert versions_of(tmp_path)["withoutDefaults"] == sorted([*declined, *NEW_DEFAULTS])
    assert read_files(tmp_path / "patches") == files | {PATCH: MEMBER.encode()}


def test_kernel_arguments_stay_declined_beside_the_install_fields(tmp_path: Path, raise_: Raise) -> None:
    stack = STACK.replace("    secrets:", "      withoutDefaults: [install-document, uki-cmdline]\n    secrets:")
    make_project(tmp_path, {"main": stack}, {})
    code, output = raise_()
    assert code == 0, output
    assert configs_of(tmp_path)["w1"].find("machine", "install", "grubUseUKICmdline") is False


def test_readiness_check_cannot_be_accepted_without_anonymous_access(tmp_path: Path, raise_: Raise) -> None:
    stack = STACK.replace("    secrets:", "      withoutDefaults: [api-server-probes]\n    secrets:")
    before = read_files(make_project(tmp_path, {"main": stack}, {}))
    code, output = raise_("--accept", "kubeprism-readiness")
    assert (code, read_files(tmp_path)) == (2, before)
    assert "KubePrism would never use the API server of cp1" in output


def test_patch_has_three_forms_for_stacks_of_three_contracts(tmp_path: Path, raise_: Raise) -> None:
    stacks = {name: stack_text("v1.13", TALOS, name) for name in ("main", "middle", "old")}
    make_project(tmp_path, stacks, {PATCH: ETCD + "  scheduler: { extraArgs: { v: '2' } }\n"})
    assert [raise_(*UNAVOIDABLE, stack=name)[0] for name in ("main", "middle")] == [0, 0]
    others = [texts_of(tmp_path, name) for name in ("middle", "old")]
    code, output = raise_()
    assert code == 0, output
    assert [texts_of(tmp_path, name) for name in ("middle", "old")] == others
    assert configs_of(tmp_path)["cp1"].documents["EtcdMemberConfig"]["extraArgs"] == {"election-timeout": "2000"}


def test_subnet_is_left_to_the_user_because_its_replacement_limits_where_etcd_listens(
    tmp_path: Path, raise_: Raise
) -> None:
    patches = {
        "controlplane/70-clear.yaml": "cluster: { etcd: { advertisedSubnets: { $patch: delete } } }\n",
        "controlplane/71-subnet.yaml": "cluster: { etcd: { subnet: 10.0.0.0/24 } }\n",
    }
    waiver = "    waivers: [{ check: unapplied-etcd, reason: an old setting }]\n"
    before = read_files(make_project(tmp_path, {"main": STACK + waiver}, patches))
    code, output = raise_()
    assert (code, read_files(tmp_path)) == (2, before), output
    assert "71-subnet.yaml:1: cluster.etcd.subnet is replaced by advertisedSubnets" in output
