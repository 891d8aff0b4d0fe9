import json
import os
import shutil
from pathlib import Path
from unittest.mock import Mock

import pytest

from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.project import revisions
from tests.cli.support import ROOT, Run
from tests.components.changes.forms import cluster
from tests.documents import document
from tests.examples import lab_stack_file
from tests.machineconfig.cilium_stacks import cilium_agent
from tests.migration.kubeadm.fake_pki import pki, write
from tests.pipelines.gitlab import commit, git
from tests.topology.stacks import stack_text
from tests.versions import CONTRACT_1_13, KUBERNETES, TALOS

pytestmark = pytest.mark.slow

LABEL = document("KubeNodeConfig", labels={"node-role.kubernetes.io/gpu": "true"})
PROBLEM = "a worker may not set the label node-role.kubernetes.io/gpu on itself, so none of its labels would apply"
HINT = "use another prefix, or move a node-role.kubernetes.io label to roles.NAME.labels in the stack file"


def test_all_example_stacks_have_no_findings(checkout: Path, run: Run) -> None:
    for file in ROOT.glob("Pulumi.*.yaml"):
        shutil.copy(file, checkout)
    shutil.copytree(ROOT / "patches", checkout / "patches", dirs_exist_ok=True)
    code, out, err = run("check")
    stacks = ("homelab", "lab", "openstack", "prod", "staging", "staging-foundation")
    summaries = [*(f"{name}: no findings" for name in stacks), "takeover: no findings, 1 warning"]
    assert (code, out.splitlines()) == (0, summaries)
    assert "machineSecrets is not a secret of this stack, but a new cluster needs it" in err
    assert len(err.splitlines()) == 1


def test_predicted_failure_is_a_warning_only_if_the_deployed_revision_has_it(checkout: Path, run: Run) -> None:
    def add_volume(name: str) -> None:
        provisioning = {"diskSelector": {"match": "system_disk"}, "minSize": "1GiB"}
        text = document("UserVolumeConfig", name=name, provisioning=provisioning)
        (checkout / f"patches/worker/70-{name}.yaml").write_text(text)

    add_volume("old")
    git(checkout, "init", "--quiet")
    commit(checkout)
    code, out, _ = run("check", "--stack", "lab")
    assert code == 2 and "[no-room]" in out and "--from-rev" in out
    code, _, err = run("check", "--stack", "lab", "--from-rev", "HEAD")
    assert code == 0 and "[no-room]" in err
    add_volume("new")
    code, out, _ = run("check", "--stack", "lab", "--from-rev", "HEAD")
    assert code == 2 and "volume new" in out and "volume old" not in out


def test_revision_may_upgrade_talos_only_after_the_one_that_upgrades_cilium(checkout: Path, run: Run) -> None:
    def check(talos: str, cilium: str) -> tuple[int, str]:
        changes = {"network.cni": "none", "versions.talos": talos, "versions.contract": "v1.14"}
        config = {"config": {"talos-stacks:cluster": cluster("documents", changes)}}
        (checkout / "Pulumi.own.yaml").write_text(json.dumps(config))
        manifest = {"name": "network", "contents": json.dumps(cilium_agent(f"quay.io/cilium/cilium:{cilium}"))}
        patch = {"cluster": {"inlineManifests": [manifest]}}
        (checkout / "patches/controlplane/70-cilium.yaml").write_text(json.dumps(patch))
        return run("check", "--stack", "own", "--from-rev", "HEAD")[:2]

    git(checkout, "init", "--quiet")
    commit(checkout)
    assert check("v1.14.9", "v1.20.0")[0] == 0
    commit(checkout)
    code, out = check("v1.15.0", "v1.20.6")
    assert code == 2 and "make two updates" in out and out.count("[cilium-kernel]") == 1
    assert check("v1.14.9", "v1.20.6")[0] == 0
    commit(checkout)
    assert check("v1.15.0", "v1.20.6")[0] == 0


def test_deployed_revision_is_extracted_once_for_all_stacks(checkout: Path, run: Run, monkeypatch) -> None:
    provisioning = {"diskSelector": {"match": "system_disk"}, "minSize": "1GiB"}
    volume = document("UserVolumeConfig", name="old", provisioning=provisioning)
    (checkout / "patches/all/70-old.yaml").write_text(volume)
    (checkout / "Pulumi.copy.yaml").write_text((checkout / "Pulumi.lab.yaml").read_text())
    git(checkout, "init", "--quiet")
    commit(checkout)
    monkeypatch.setattr(revisions, "tree", Mock(wraps=revisions.tree))
    _, _, err = run("check", "--from-rev", "HEAD")
    assert len({line.split(":")[1] for line in err.splitlines() if "[no-room]" in line}) > 1
    assert revisions.tree.call_count == 1


def test_finding_shows_file_line_nodes_and_hint(checkout: Path, run: Run) -> None:
    (checkout / "patches/worker/70-role.yaml").write_text(LABEL)
    code, out, _ = run("check", "--stack", "lab")
    assert code == 2
    assert out.splitlines() == [
        "lab: 1 finding",
        f"  patches/worker/70-role.yaml:4 (lab-worker-01, lab-worker-02): {PROBLEM}; {HINT} [worker-label]",
    ]


def test_json_finding_has_all_keys(checkout: Path, run: Run) -> None:
    (checkout / "patches/worker/70-role.yaml").write_text(LABEL)
    code, out, _ = run("check", "--output", "json")
    (finding,) = json.loads(out)["findings"]
    assert code == 2
    assert finding == {
        "stack": "lab",
        "check": "worker-label",
        "nodes": ["lab-worker-01", "lab-worker-02"],
        "file": "patches/worker/70-role.yaml",
        "line": 4,
        "path": None,
        "value": "true",
        "message": PROBLEM,
        "hint": HINT,
    }


def test_stack_file_error_shows_its_path(checkout: Path, run: Run) -> None:
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text().replace(f"kubernetes: {KUBERNETES}", "kubernetes: v1.99.0"))
    code, out, _ = run("check")
    assert code == 2
    assert f"  Pulumi.lab.yaml:9: versions.kubernetes: v1.99.0 is not supported by Talos {TALOS}" in out
    code, out, _ = run("check", "--output", "json")
    (finding,) = json.loads(out)["findings"]
    assert (finding["file"], finding["line"]) == ("Pulumi.lab.yaml", 9)
    assert (finding["path"], finding["value"]) == ("versions.kubernetes", "v1.99.0")


def test_values_that_pulumi_misreads_show_their_lines(checkout: Path, run: Run) -> None:
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text().replace("name: lab\n", "name: lab\n    data: { rack: 010, since: 2024-01-02 }\n"))
    code, out, _ = run("check")
    assert code == 2
    assert out.splitlines() == [
        "lab: 2 findings",
        "  Pulumi.lab.yaml:7: data.rack: 010 is read by Pulumi as 8; remove the leading zero: 10,"
        ' or write "010" in quotes if it is a string',
        "  Pulumi.lab.yaml:7: data.since: 2024-01-02 is read by Pulumi as a date, and gains a time of day;"
        " put it in quotes",
    ]
    code, _, err = run("render", "--stack", "lab")
    assert code == 1 and "Pulumi.lab.yaml:7: data.rack: 010 is read by Pulumi as 8" in err


def test_misread_value_is_reported_once(checkout: Path, run: Run) -> None:
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text() + "    rollout: { timeout: 0600 }\n")
    code, out, _ = run("check")
    assert code == 2
    assert out.splitlines()[1:] == [
        f"  Pulumi.lab.yaml:{len(file.read_text().splitlines())}: rollout.timeout: 0600 is read by Pulumi as 384;"
        ' remove the leading zero: 600, or write "0600" in quotes if it is a string'
    ]


def test_waived_finding_is_not_reported(checkout: Path, run: Run) -> None:
    (checkout / "patches/worker/70-role.yaml").write_text(LABEL)
    with (checkout / "Pulumi.lab.yaml").open("a") as file:
        file.write("    waivers: [{ check: worker-label, reason: the cloud controller sets it first }]\n")
    assert run("check")[:2] == (0, "lab: no findings\n")


def test_unknown_stack_is_an_error(checkout: Path, run: Run) -> None:
    code, out, err = run("check", "--stack", "nowhere")
    assert (code, out) == (1, "")
    assert err.startswith("error: no stack nowhere")


def test_list_shows_all_check_ids(checkout: Path, run: Run) -> None:
    code, out, _ = run("check", "--list")
    assert code == 0
    assert [line.split()[0] for line in out.splitlines()] == list(CHECKS)


def test_patches_for_unknown_nodes_zones_and_roles_are_reported(checkout: Path, run: Run) -> None:
    for level in (
        "node/lab-worker-1",
        "role/sistem",
        "role/worker",
        "zone/dc1",
        "platform/proxmox",
        "node/lab-worker-01",
    ):
        (checkout / "patches" / level).mkdir(parents=True, exist_ok=True)
        (checkout / "patches" / level / "70-a.yaml").write_text("machine: {}\n")
    code, out, _ = run("check")
    assert code == 2
    assert out.splitlines() == [
        "lab: no findings",
        "project: 3 findings",
        "  patches/role/sistem: no stack has a role called sistem; rename it to system, or remove it",
        "  patches/zone/dc1: no stack has a zone called dc1; remove it",
        "  patches/node/lab-worker-1: no stack has a node called lab-worker-1;"
        " rename it to lab-worker-01, or remove it",
    ]
    code, out, _ = run("check", "--output", "json")
    assert [(item["stack"], item["file"]) for item in json.loads(out)["findings"]] == [
        (None, "patches/role/sistem"),
        (None, "patches/zone/dc1"),
        (None, "patches/node/lab-worker-1"),
    ]
    assert run("check", "--stack", "lab")[0] == 0


def test_orphaned_patch_check_is_skipped_if_a_stack_is_invalid(checkout: Path, run: Run) -> None:
    (checkout / "patches/node/other").mkdir(parents=True)
    (checkout / "Pulumi.other.yaml").write_text("config:\n  talos-stacks:cluster: {}\n")
    code, out, _ = run("check")
    assert code == 2 and "project:" not in out


def edit(checkout: Path, old: str, new: str) -> None:
    file = checkout / "Pulumi.lab.yaml"
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new, 1))


def import_from(checkout: Path, source: str) -> None:
    edit(checkout, "    network:\n", f"    secrets: {{ importFrom: {source} }}\n    network:\n")


def test_json_lists_all_nodes_and_includes_warnings(checkout: Path, run: Run) -> None:
    (checkout / "patches/all/70-label.yaml").write_text(document("KubeNodeConfig", labels={"bad key!": ""}))
    import_from(checkout, "secrets.yaml")
    code, out, err = run("check", "--output", "json")
    (finding,) = json.loads(out)["findings"]
    assert finding["nodes"] == [
        "lab-controlplane-01",
        "lab-controlplane-02",
        "lab-controlplane-03",
        "lab-worker-01",
        "lab-worker-02",
    ]
    (warning,) = json.loads(out)["warnings"]
    assert warning["stack"] == "lab" and warning["path"] == "secrets.importFrom" and warning["nodes"] == []
    assert warning["hint"] in err and code == 2


def test_missing_secret_used_by_a_patch_is_reported(checkout: Path, run: Run) -> None:
    (checkout / "patches/worker/70-own.yaml.j2").write_text("machine: {sysctls: {a: {{ secret('own') | flow }}}}\n")
    code, out, _ = run("check")
    assert code == 2
    assert out.splitlines()[1:] == [
        "  Pulumi.lab.yaml: talos-stacks:own: is missing, but patches/worker/70-own.yaml.j2 uses it;"
        " set it with `talos-stacks pulumi config set --secret own --stack lab`"
    ]
    code, out, err = run("check", "--without-secrets", "--output", "json")
    assert code == 0 and not json.loads(out)["findings"]
    assert [warning["path"] for warning in json.loads(out)["warnings"]] == ["talos-stacks:own"]
    assert "warning: Pulumi.lab.yaml: talos-stacks:own: is missing" in err
    edit(checkout, "config:\n", "config:\n  talos-stacks:own: {secure: v1:abc:def}\n")
    assert run("check")[0] == 0
    edit(checkout, "talos-stacks:own", "talos-stacks:owm")
    assert [line.partition("; ")[2] for line in run("check")[1].splitlines()[1:]] == [
        "set it with `talos-stacks pulumi config set --secret own --stack lab`",
        'did you mean "talos-stacks:own"?',
    ]
    edit(checkout, "config:\n", "environment: [shared]\nconfig:\n")
    assert "uses it" not in run("check")[1], "the environment may provide it"


def test_missing_script_of_a_hook_is_a_warning(checkout: Path, run: Run) -> None:
    edit(
        checkout,
        "    nodes:\n",
        "    rollout: { hooks: { beforeNode: [hooks/noout], afterNode: [ceph] } }\n    nodes:\n",
    )
    code, _, err = run("check", "--stack", "lab")
    assert code == 0 and "hooks/noout does not exist or is not executable" in err and "ceph" not in err


def test_unused_keys_are_reported_except_for_other_projects(checkout: Path, run: Run) -> None:
    edit(checkout, "config:\n", "config:\n  talos-stacks:clutser: x\n  pulumi:tags: {a: b}\n")
    code, out, _ = run("check")
    assert code == 2
    assert [line.split(":", 2)[2] for line in out.splitlines()[1:]] == [
        ' talos-stacks:clutser: is not used; did you mean "talos-stacks:cluster"?'
    ]
    edit(checkout, "talos-stacks:clutser: x", "talos-stacks:proxmoxApiToken: { secure: v1:a:b }")
    code, _, err = run("check")
    assert code == 0, "only a warning, because a key may be set before the patch that uses it"
    assert err.endswith("talos-stacks:proxmoxApiToken: is not used; remove it\n")


def test_secrets_file_to_import_is_validated_if_present(checkout: Path, run: Run) -> None:
    import_from(checkout, "secrets.yaml")
    code, _, err = run("check")
    assert code == 0
    assert err == (
        "warning: Pulumi.lab.yaml: secrets.importFrom: secrets.yaml is missing, but a new cluster needs it;"
        " provide it before the first `talos-stacks up`\n"
    )
    file = checkout / "secrets.yaml"
    for text, message in {
        "cluster: [*hunter2\n": "is not valid YAML (line 1)",
        "cluster: {id: hunter2}\ncerts: {}\n": "secrets.importFrom: secrets.yaml cluster.secret is missing",
        "certs: {os: {crt: hunter2}}\n": "certs.os.crt is not base64-encoded PEM",
    }.items():
        file.write_text(text)
        code, out, err = run("check")
        assert code == 2 and message in out and "hunter2" not in out + err
    file.write_bytes(b"\xff")
    assert "is not UTF-8 text" in run("check")[1]
    file.unlink()
    os.mkfifo(file)
    assert "is not a regular file; save the secrets to a regular file" in run("check")[1]


def test_kubeadm_pki_is_validated_if_present(checkout: Path, run: Run) -> None:
    import_from(checkout, "pki")
    write(files := pki(), checkout / "pki")
    assert run("check")[::2] == (0, "")
    write({"ca.key": files["etcd/ca.key"], "sa.key": ""}, checkout / "pki")
    code, out, _ = run("check")
    assert code == 2 and len(out.splitlines()) == 3
    assert "secrets.importFrom: pki sa.key is missing or empty; copy it from /etc/kubernetes/pki" in out
    assert "secrets.importFrom: pki ca.crt (CN=kubernetes) does not match its private key" in out


def test_kubeadm_configuration_is_accepted_and_not_read(checkout: Path, run: Run) -> None:
    stack = stack_text(ROOT / "tests/topology/valid/kubeadm.yaml")
    (checkout / "Pulumi.lab.yaml").write_text(stack)
    without_key = run("check")[0]
    (checkout / "Pulumi.lab.yaml").write_text(stack.replace("kubeadm:\n", "kubeadm:\n      configuration: old.yaml\n"))
    code, out, err = run("check")
    assert code == without_key and "old.yaml" not in out + err


def test_preflight_evidence_and_waivers_are_validated_offline(checkout: Path, run: Run) -> None:
    stack = stack_text(ROOT / "tests/topology/valid/kubeadm.yaml")
    preflight = "      evidence: evidence\n      waivers: [{check: clocks, reason: they are right}]\n"
    (checkout / "Pulumi.lab.yaml").write_text(stack.replace("    kubeadm:\n", f"    kubeadm:\n{preflight}"))
    code, out, _ = run("check")
    assert code == 2
    assert "kubeadm.waivers[0].check: clocks is not a preflight check" in out
    assert 'preflight --list` (did you mean "clock"?)' in out
    assert "kubeadm.evidence: evidence cannot be read: No such file or directory" in out
    (checkout / "evidence").mkdir()
    assert "kubeadm.evidence: evidence has no files" in run("check")[1]
    (checkout / "evidence/cp-1.yaml").write_text("kind: [")
    assert "evidence/cp-1.yaml:2: is not valid YAML" in run("check")[1]


def test_import_from_stack_secret_needs_no_file(checkout: Path, run: Run) -> None:
    import_from(checkout, "machineSecrets")
    assert run("check") == (
        0,
        "lab: no findings, 1 warning\n",
        "warning: Pulumi.lab.yaml: secrets.importFrom: machineSecrets is not a secret of this stack, but a new cluster"
        " needs it; set it with `talos-stacks kubeadm import` or"
        " `talos-stacks pulumi config set --secret machineSecrets < secrets.yaml` before the first `talos-stacks up`\n",
    )
    edit(checkout, "config:\n", "config:\n  talos-stacks:machineSecrets: {secure: v1:abc:def}\n")
    assert run("check")[::2] == (0, "")
    edit(checkout, "importFrom: machineSecrets", "generate: true")
    assert run("check")[2].endswith("talos-stacks:machineSecrets: is not used; remove it\n")


def test_unreadable_stack_file_does_not_hide_other_findings(checkout: Path, run: Run) -> None:
    (checkout / "patches/worker/70-role.yaml").write_text(LABEL)
    text = (checkout / "Pulumi.lab.yaml").read_text()
    for name, broken in {"a": "a: [\n", "b": text + text, "c": "config: {}\n", "d": "config: [a]\n"}.items():
        (checkout / f"Pulumi.{name}.yaml").write_text(broken)
    code, out, err = run("check")
    assert (code, err) == (2, "")
    by_location = dict(line.strip().split(": ", 1) for line in out.splitlines())
    assert by_location["lab"] == "1 finding" and by_location["a"] == "1 finding"
    assert by_location["Pulumi.a.yaml:1"] == "is not valid YAML: did not find expected node content; fix the file"
    second = len(text.splitlines()) + text.splitlines().index("config:") + 1
    assert by_location[f"Pulumi.b.yaml:{second}"] == "is not valid YAML: duplicate key config; fix the file"
    code, out, _ = run("check", "--output", "json")
    findings = {item["stack"]: item for item in json.loads(out)["findings"]}
    assert list(findings) == ["a", "b", "c", "d", "lab"] and json.loads(out)["stacks"] == list(findings)
    assert (findings["a"]["file"], findings["a"]["line"]) == ("Pulumi.a.yaml", 1)
    assert findings["c"]["message"] == "has no key talos-stacks:cluster"
    assert run("check", "--stack", "a")[0] == 2


def test_unknown_top_level_key_is_reported(checkout: Path, run: Run) -> None:
    edit(checkout, "config:\n", "enviroment: [shared]\nconfig:\n")
    code, out, _ = run("check")
    assert code == 2
    line = (checkout / "Pulumi.lab.yaml").read_text().splitlines().index("enviroment: [shared]") + 1
    assert out.splitlines()[1:] == [
        f'  Pulumi.lab.yaml:{line}: enviroment: is not a valid top-level key; did you mean "environment"?'
    ]


def test_all_stack_file_errors_are_reported_and_then_all_patch_errors(checkout: Path, run: Run) -> None:
    valid, invalid = f"kubernetes: {KUBERNETES}", "kubernetes: v1.99.0\n      color: blue"
    (checkout / "patches/worker/70-role.yaml").write_text(LABEL)
    (checkout / "patches/node/lab-worker-01").mkdir(parents=True)
    (checkout / "patches/node/lab-worker-01/70-x.yaml.j2").write_text("{{ nothing }}\n")
    edit(checkout, valid, invalid)
    in_stack_file = json.loads(run("check", "--output", "json")[1])["findings"]
    edit(checkout, invalid, valid)
    in_patches = json.loads(run("check", "--output", "json")[1])["findings"]
    assert {finding["path"] for finding in in_stack_file} == {"versions.kubernetes", "versions.color"}
    assert {Path(finding["file"]).name for finding in in_patches} == {"70-role.yaml", "70-x.yaml.j2"}
    assert all(finding["line"] and finding["hint"] for finding in (*in_stack_file, *in_patches))


def test_talos_warning_is_not_a_finding(checkout: Path, run: Run) -> None:
    (checkout / "Pulumi.lab.yaml").write_text(lab_stack_file(CONTRACT_1_13))  # The warning is about a v1alpha1 field.
    text = "machine: {network: {interfaces: [{interface: eth1, cidr: 10.9.0.1/24}]}}\n"
    (checkout / "patches/node/lab-worker-01").mkdir(parents=True)
    (checkout / "patches/node/lab-worker-01/70-nic.yaml").write_text(text)
    code, out, err = run("check")
    assert (code, out) == (0, "lab: no findings, 1 warning\n")
    assert err.startswith(
        "warning: Pulumi.lab.yaml: patches/node/lab-worker-01/70-nic.yaml:1 (lab-worker-01): machine.network eth1:"
        " cidr is deprecated; use addresses;"
    )


def test_invalid_stack_name_in_file_name_is_reported(checkout: Path, run: Run) -> None:
    (checkout / "Pulumi.lab.yaml").rename(checkout / "Pulumi.My Stack.yaml")
    code, out, _ = run("check")
    assert code == 2
    assert "  Pulumi.My Stack.yaml: 'My Stack' is not a valid stack name: use letters, digits, -, _ and ." in out
