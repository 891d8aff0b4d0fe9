"""The ``talos-stacks`` commands that inspect a running cluster."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talos_api import apply_configs, check_permissions
from tests.versions import NEXT_TALOS_PATCH, TALOS
from tests.waiting import eventually

pytestmark = pytest.mark.stack

SECRET_PATCH = 'machine:\n  sysctls:\n    vm.own: {{ secret("own") | flow }}\n'
SYSCTL_PATCH = "machine:\n  sysctls:\n    vm.max_map_count: '262144'\n"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("commands"))
    rehearsal.patch("worker/71-secret.yaml.j2", SECRET_PATCH)
    with rehearsal.deployed():
        yield rehearsal


def run_cli(lab: Rehearsal, *arguments: str) -> subprocess.CompletedProcess[str]:
    result = lab.cli_result(*arguments)
    assert "Traceback" not in result.stderr
    return result


@contextmanager
def powered_off(lab: Rehearsal, name: str) -> Iterator[None]:
    """Keep a machine powered off during the block."""
    lab.power(name, "off")
    try:
        yield
    finally:
        lab.power(name, "on")
        eventually(lambda: lab.machines()[name]["stage"] == "running", what=f"the return of {name}")


def test_diff_is_empty_after_an_update(lab: Rehearsal) -> None:
    result = run_cli(lab, "diff")
    assert (result.returncode, result.stdout, result.stderr) == (0, "no difference (5 nodes)\n", "")


def test_check_uses_the_secrets_that_the_lab_set(lab: Rehearsal) -> None:
    assert "talos-stacks:own" not in (lab.project / "Pulumi.lab.yaml").read_text()
    result = run_cli(lab, "check")
    assert result.returncode == 0 and result.stdout.startswith("lab: no findings")


def test_diff_shows_patch_change_with_its_source_file(lab: Rehearsal) -> None:
    lab.patch("controlplane/70-own.yaml", SYSCTL_PATCH)
    try:
        result = run_cli(lab, "diff")
        report = json.loads(run_cli(lab, "diff", "--node", "lab-controlplane-02", "--output", "json").stdout)
    finally:
        (lab.project / "patches/controlplane/70-own.yaml").unlink()
    line = '  + machine.sysctls["vm.max_map_count"]: "262144"  patches/controlplane/70-own.yaml:3'
    nodes = [f"lab-controlplane-0{number}: 1 difference" for number in (1, 2, 3)]
    assert (result.returncode, result.stderr) == (2, "")
    assert result.stdout.splitlines() == [part for node in nodes for part in (node, line)] + ["3 of 5 nodes differ"]
    assert [change["path"] for change in report["nodes"][0]["changes"]] == ['machine.sysctls["vm.max_map_count"]']


def test_diff_reports_changed_secret_without_showing_it(lab: Rehearsal) -> None:
    before = lab.pulumi("config", "get", "own").strip()
    lab.pulumi("config", "set", "--secret", "own", "hunter2-new")
    try:
        result = run_cli(lab, "diff", "--node", "lab-worker-01")
    finally:
        lab.pulumi("config", "set", "--secret", "own", before)
    assert before.startswith("lab-") and before not in result.stdout + result.stderr
    assert result.returncode == 2 and "hunter2" not in result.stdout + result.stderr
    assert result.stdout.splitlines() == [
        "lab-worker-01: 1 difference",
        '  ~ machine.sysctls["vm.own"] (secret): changed  patches/worker/71-secret.yaml.j2:3',
        "1 of 1 nodes differ",
    ]


def test_diff_hides_secret_of_deleted_or_changed_patch(lab: Rehearsal) -> None:
    secret, patch = lab.pulumi("config", "get", "own").strip(), lab.project / "patches/worker/71-secret.yaml.j2"
    patch.unlink()
    try:
        result = run_cli(lab, "diff", "--node", "lab-worker-01")
        lab.patch(
            "worker/71-secret.yaml.j2", SECRET_PATCH.replace('{{ secret("own") | flow }}', '"{{ secret("own") }}-new"')
        )
        changed = run_cli(lab, "diff", "--node", "lab-worker-01")
    finally:
        lab.patch("worker/71-secret.yaml.j2", SECRET_PATCH)
    assert (result.returncode, changed.returncode) == (2, 2)
    assert result.stdout.splitlines()[1] == '  - machine.sysctls["vm.own"] (secret)  no file sets it'
    assert changed.stdout.splitlines()[1].startswith('  ~ machine.sysctls["vm.own"] (secret): changed')
    for output in (result.stdout, result.stderr, changed.stdout, changed.stderr):
        assert secret.casefold() not in output.casefold()


def test_render_with_secrets_writes_them_only_to_private_files(lab: Rehearsal, tmp_path: Path) -> None:
    out = tmp_path / "out"
    result = run_cli(lab, "render", "--show-secrets", "--out", str(out))
    assert result.returncode == 0, result.stderr
    secret = lab.pulumi("config", "get", "own").strip()
    final = out / "lab-worker-01" / "final.yaml"
    assert secret in final.read_text() and final.stat().st_mode & 0o077 == 0
    assert secret not in result.stdout + result.stderr


def test_preview_reports_each_change_with_cause_and_impact(lab: Rehearsal) -> None:
    lab.patch("controlplane/70-own.yaml", SYSCTL_PATCH)
    lab.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    lab.save()
    try:
        result = run_cli(lab, "preview", "--output", "json")
    finally:
        (lab.project / "patches/controlplane/70-own.yaml").unlink()
        lab.topology["versions"]["talos"] = TALOS
        lab.save()
    assert result.returncode == 2, result.stderr
    report, control_planes = json.loads(result.stdout), [f"lab-controlplane-0{number}" for number in (1, 2, 3)]
    (upgrade,) = report["talos"]
    assert (upgrade["from"].split()[0], upgrade["to"].split()[0]) == (TALOS, NEXT_TALOS_PATCH)
    assert len(upgrade["machines"]) == 5
    assert {
        "path": 'machine.sysctls["vm.max_map_count"]',
        "change": '+ machine.sysctls["vm.max_map_count"]: "262144"',
        "impact": "live",
        "cause": "patches/controlplane/70-own.yaml:3",
        "machines": control_planes,
    } in report["configurations"]


def test_rejected_preview_lists_errors_in_markdown(lab: Rehearsal) -> None:
    lab.topology["network"]["vip"] = "10.0.0.1"
    lab.write()
    try:
        result = run_cli(lab, "preview", "--output", "markdown")
    finally:
        lab.topology["network"]["vip"] = "127.0.10.5"
        lab.write()
    assert result.returncode == 1
    assert "### lab: failed with " in result.stdout and "network.vip: 10.0.0.1" in result.stdout


@pytest.mark.exhaustive
def test_exported_configs_match_nodes_and_work_without_the_stack(lab: Rehearsal, tmp_path: Path) -> None:
    out = tmp_path / "files"
    result = run_cli(lab, "export", "--out", str(out))
    assert result.returncode == 0 and "not deployed" not in result.stderr, result.stderr
    assert {oct(path.stat().st_mode)[-3:] for path in out.rglob("*") if path.is_file()} == {"600"}
    talosconfig = (out / "talosconfig").read_text()
    configs = {node["address"]: (out / f"machines/{node['name']}.yaml").read_text() for node in lab.topology["nodes"]}
    dry_runs = lab.call(apply_configs, talosconfig, configs, True)
    assert ["Config diff:\n\nNo changes." in details for details in dry_runs] == [True] * len(configs)
    worker = lab.node("lab-worker-02")["address"]
    edited = configs[worker].replace("SeccompProfileEnabled: true", "SeccompProfileEnabled: false")
    lab.call(apply_configs, talosconfig, {worker: edited})
    changed = run_cli(lab, "diff")
    assert "reverted by this update" in lab.cli("up", "--refresh", "--yes")
    assert changed.stdout.startswith("lab-worker-02: 1 difference\n")
    assert "  ~ KubeletConfig:defaultRuntimeSeccompProfileEnabled: false -> true  " in changed.stdout
    assert run_cli(lab, "diff").stdout == "no difference (5 nodes)\n"
    control_plane = lab.topology["nodes"][0]["address"]
    assert f"talosctl --nodes {control_plane} etcd snapshot etcd.db" in (out / "README.md").read_text()


def test_diff_names_an_unreachable_node(lab: Rehearsal) -> None:
    with powered_off(lab, "lab-worker-02"):
        result = run_cli(lab, "diff")
    assert result.returncode == 1
    assert result.stderr.startswith("error: lab-worker-02: ") and result.stderr.count("\n") == 1
    assert result.stdout == "no difference (4 nodes)\n"


def test_reader_talosconfig_can_query_but_not_reboot(
    lab: Rehearsal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "the-users-own"))
    out = tmp_path / "reader.yaml"
    result = run_cli(lab, "access", "--role", "os:reader", "--user", "jane", "--lifetime", "15m", "--out", str(out))
    assert (result.returncode, result.stdout) == (0, ""), result.stderr
    assert lab.call(check_permissions, out.read_text()) == {
        "version": True,
        "etcd_status": True,
        "reboot": "PERMISSION_DENIED",
    }
    assert not (tmp_path / "the-users-own").exists()
    audit = lab.run.folder / "user-state/talos-stacks/audit.jsonl"
    audit_text = audit.read_text()
    line = json.loads(audit_text)
    assert (line["user"], line["stack"], line["role"], line["lifetime"]) == ("jane", "lab", "os:reader", 900)
    key = yaml.safe_load(out.read_text())["contexts"]["reader@lab"]["key"]
    assert key not in audit_text and key not in result.stderr
    assert not [file for file, text in lab.text_files() if key in text]
    audit.unlink()


def test_access_fails_with_wrong_passphrase(lab: Rehearsal) -> None:
    wrong_passphrase = ["env", "-u", "PULUMI_CONFIG_PASSPHRASE_FILE", "PULUMI_CONFIG_PASSPHRASE=wrong"]
    command = [sys.executable, "-m", "talos_stacks.cli", "access", "--project", str(lab.project), "--stack", "lab"]
    result = lab.execute(*wrong_passphrase, *command, "--role", "os:reader")
    assert (result.returncode, result.stdout) == (1, "")
    assert "error: stack lab cannot be read: the passphrase is wrong" in result.stderr
    assert not (lab.run.folder / "user-state/talos-stacks/audit.jsonl").exists()


def test_status_reports_pending_change_and_unreachable_node(lab: Rehearsal) -> None:
    result = run_cli(lab, "status", "--output", "json")
    report = json.loads(result.stdout)
    assert (result.returncode, report["findings"], report["todo"]) == (0, [], [])
    assert {row["configState"] for row in report["nodes"]} == {"applied"} and "kubeconfig" in str(report["cluster"])
    assert all(None not in row.values() for row in report["nodes"])
    lab.patch("controlplane/70-own.yaml", SYSCTL_PATCH)
    with powered_off(lab, "lab-worker-02"):
        result = run_cli(lab, "status", "--output", "json")
    report = json.loads(result.stdout)
    (lab.project / "patches/controlplane/70-own.yaml").unlink()
    assert result.returncode == 2
    assert report["todo"] == [f"lab-controlplane-0{number}: update its machine config" for number in (1, 2, 3)]
    assert any(line.startswith("lab-worker-02 is unknown: no connection") for line in report["findings"])
