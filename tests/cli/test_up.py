"""What `talos-stacks up` does before and after the update, with a fake Pulumi."""

import json
import os
import socket
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from talos_stacks.cli.output.progress.rows import Row
from talos_stacks.cli.output.pulumi_run import UpdateResult
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError, PulumiError
from talos_stacks.core.internal_variables import CONFIRMED_DRIFT, CONFIRMED_ERASURES, CONFIRMED_INPUTS, LAB_PREFIX
from talos_stacks.engine.backend import History
from talos_stacks.engine.lock_holders import LockHolder
from talos_stacks.engine.planning.summary import Preview
from talos_stacks.engine.processes import current_user
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.stack_file import read
from talos_stacks.engine.updates import PULUMI_WRAPPER, prepare_update
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.state import SIGNATURE_KEY, StateIndex
from talos_stacks.state.erasures import erasure_key
from talos_stacks.state.machine_changes import Disk, MachineChange, ReportedVm
from talos_stacks.state.report import FoundTalos, FoundWork, OpenRecord, ProgramReport
from talos_stacks.state.update_records import BEGUN, begun_output
from talos_stacks.topology import load
from tests.cli.support import Run
from tests.cli.updates import Keyboard, Updates, during_preview, fake_updates, step
from tests.e2e.support.small import small_cluster
from tests.reports import fake_report

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("named_stack")]

JOIN = {"op": "create", "urn": f"urn:pulumi:lab::talos-stacks::{tokens.CONFIGURATION_APPLY}::lab-worker-01"}


@pytest.fixture(autouse=True)
def updates(checkout: Path, fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch) -> Updates:
    """An empty stack whose preview has one step."""
    for name, output in {"whoami": {"url": "gs://state"}, "stack": {}, "preview": {"steps": [JOIN]}}.items():
        (fake_pulumi / name).write_text(json.dumps(output))
    return fake_updates(monkeypatch)


def test_change_without_a_terminal_is_shown_but_not_applied(run: Run, updates: Updates) -> None:
    code, out, err = run("up")
    assert (code, updates.options) == (1, [])
    assert "1. Nodes that join\n   lab-worker-01\n" in out and "no terminal to ask in; confirm with --yes" in err


@pytest.mark.parametrize(("answer", "code"), [("y\n", 0), ("YES\n", 0), ("\n", 1), ("no\n", 1), ("", 1)])
def test_only_yes_confirms(answer: str, code: int, run: Run, updates: Updates, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", Keyboard(answer))
    result, _, err = run("up")
    assert (result, len(updates.options), err.count("[y/N]")) == (code, 1 - code, 1)


def count_previews(fake_pulumi: Path) -> int:
    return (fake_pulumi / "arguments").read_text().count("preview --json")


def test_confirmed_update_runs_one_preview(run: Run, fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", Keyboard("y\n"))
    assert (run("up")[0], count_previews(fake_pulumi)) == (0, 1)


def test_patch_added_during_the_question_is_not_applied(
    run: Run, updates: Updates, checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", Keyboard("y\n", lambda: (checkout / "patches/all/80-new.yaml").write_text("{}")))
    code, _, err = run("up")
    assert (code, updates.options) == (1, []) and "lab has changed since this preview" in err


@pytest.mark.parametrize("file", ["Pulumi.lab.yaml", "patches/all/80-new.yaml"])
@pytest.mark.parametrize(("steps", "options"), [([], []), ([], ["--yes"]), ([JOIN], ["--yes"])])
def test_file_saved_during_the_preview_stops_an_update_that_asks_nothing(
    file: str,
    steps: list[object],
    options: list[str],
    run: Run,
    updates: Updates,
    checkout: Path,
    fake_pulumi: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    (fake_pulumi / "preview").write_text(json.dumps({"steps": steps}))
    during_preview(fake_pulumi, f"echo '  other:key: value' >> {checkout / file}")
    monkeypatch.setattr("sys.stdin", Keyboard(""))
    code, _, err = run("up", *options)
    assert (code, updates.options) == (1, []) and f"changed: {file}" in err


@pytest.mark.parametrize(
    ("line", "file", "options"),
    [
        ("encryptionsalt: v1", "Pulumi.lab.yaml", []),
        ("  other:key: value", "Pulumi.lab.yaml", ["--config", "other:key=value"]),
        ("typed", "patches/all/.80-new.yaml.swp", []),
    ],
)
def test_what_pulumi_or_an_editor_writes_during_the_preview_is_no_change(
    line: str, file: str, options: list[str], run: Run, updates: Updates, checkout: Path, fake_pulumi: Path
) -> None:
    during_preview(fake_pulumi, f"grep -qs '{line}' {checkout / file} || echo '{line}' >> {checkout / file}")
    assert (run("up", "--yes", *options)[0], len(updates.options)) == (0, 1)


def test_update_gets_what_the_program_read_in_the_preview(run: Run, updates: Updates, fake_pulumi: Path) -> None:
    fake_report(fake_pulumi, inputs=["a patch=1234"])
    assert run("up", "--yes")[0] == run("up", "--yes", "--skip-preview")[0] == 0
    assert [variables.get(CONFIRMED_INPUTS) for variables in updates.environments] == ["a patch=1234", None]


def test_retry_after_a_dead_lock_keeps_to_the_previewed_files(
    run: Run, updates: Updates, checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def recover(*_: object, **__: object) -> list[str]:
        (checkout / "patches/all/80-new.yaml").write_text("{}")
        return []

    holder = f"created by {current_user().name}@{socket.gethostname()} (pid {os.getpid() + 1}) at noon"
    updates.results.append(UpdateResult(1, f"the stack is currently locked by 1 lock(s).\n  {holder}"))
    monkeypatch.setattr("talos_stacks.engine.lock_holders.command_line", lambda _: "")
    monkeypatch.setattr("talos_stacks.engine.recovery.recover", recover)
    code, _, err = run("up", "--yes")
    assert (code, len(updates.options)) == (1, 1) and "changed: patches/all/80-new.yaml" in err


@pytest.mark.parametrize("steps", [[JOIN], []], ids=["same", "different"])
@pytest.mark.parametrize("reason", ["the state has changed", "__main__.py has changed", "over 10 minutes old"])
def test_doubtful_plan_is_applied_only_if_a_second_preview_agrees(
    reason: str, steps: list[object], run: Run, checkout: Path, fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def meanwhile() -> None:
        (fake_pulumi / "preview").write_text(json.dumps({"steps": steps}))
        if "state" in reason:
            (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": [{"urn": JOIN["urn"]}]}}))
        elif "old" in reason:
            later = time.time() + 601
            monkeypatch.setattr(time, "time", lambda: later)
        else:
            (checkout / "__main__.py").touch()

    monkeypatch.setattr("sys.stdin", Keyboard("y\n", meanwhile))
    code, out, _ = run("up")
    assert (code, count_previews(fake_pulumi)) == (0 if steps else 1, 2) and reason in out


@pytest.mark.parametrize("options", [[], ["--yes", "--stack", "real"], ["--all"]])
def test_plan_ends_with_what_the_state_has_of_each_erased_machine_and_disk(
    options: list[str], run: Run, updates: Updates, checkout: Path, fake_pulumi: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (checkout / "Pulumi.lab.yaml").rename(checkout / "Pulumi.real.yaml")
    monkeypatch.delenv("PULUMI_STACK")
    disks = [{"interface": "scsi0", "size": 20}, {"interface": "scsi1", "serial": "data", "size": 100}]
    steps = [
        step("delete", tokens.MEMBERSHIP, "w-1", address="192.0.2.1"),
        step("replace", tokens.PROXMOX_VM, "w-1", "121", "w-1", disks=disks),
        step("delete", "openstack:blockstorage/volume:Volume", "w-2-data", "v2", "w-2", size=50),
        step("delete", tokens.MEMBERSHIP, "old-name", address="192.0.2.3"),
        step("create", tokens.MEMBERSHIP, "new-name", address="192.0.2.3"),
    ]
    steps[1]["oldState"]["pendingReplacement"] = True  # as in the preview of every replacement that deletes first
    steps.append(step("replace", tokens.OPENSTACK_SERVER, "w-4", "s4", "w-4"))
    already_deleted = steps[-1]["oldState"] | {"pendingReplacement": True}
    superseded = step("delete", tokens.OPENSTACK_SERVER, "w-3", "s3", "w-3")["oldState"] | {"delete": True}
    (fake_pulumi / "preview").write_text(json.dumps({"steps": steps}))
    resources = [steps[0]["oldState"], superseded, already_deleted]
    (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": resources}}))
    monkeypatch.setattr("sys.stdin", Keyboard("y\n"))
    code, out, _ = run("up", *options)
    assert code == 0 and out.rpartition(" erases:\n")[2].partition("\n\n")[0].splitlines() == [
        "   w-1 (192.0.2.1): the VM with the ID 121 is deleted, with its system disk (scsi0, 20 GiB) and data (scsi1,"
        " 100 GiB); this list comes from the state, and may lack disks, because the preview has not read the VM",
        "   w-1 (192.0.2.1): the machine is reset, which wipes the data on its system disk",
        "   w-2: the volume w-2-data (50 GB) with the ID v2 is deleted",
        "   w-3: the VM with the ID s3 is deleted, with its system disk",
    ]
    keys = updates.environments[0][CONFIRMED_ERASURES].split()
    assert len(keys) == 4 and erasure_key(tokens.MEMBERSHIP, "w-1", "192.0.2.1") in keys


def test_erasures_name_the_disks_that_the_program_has_observed(run: Run, fake_pulumi: Path) -> None:
    (fake_pulumi / "preview").write_text(
        json.dumps({"steps": [step("delete", tokens.PROXMOX_VM, "w-1", "121", "w-1")]})
    )
    others = [Disk("", "scsi9", volume="lvm:vm-9-pvc", belongs_to_vm=False), Disk("", "unused0", volume="lvm:vm-121-1")]
    vm = ReportedVm(
        121, "pve", 2, 4096, disks=[Disk("pgdata", "scsi1", 500, volume="lvm:vm-121-2")], other_disks=others
    )
    fake_report(fake_pulumi, machines={"w-1": MachineChange(vm)})
    assert run("up")[1].rpartition(" erases:\n")[2] == (
        "   w-1: the VM with the ID 121 is deleted, with pgdata (scsi1, 500 GiB, lvm:vm-121-2) and an unused disk"
        " (unused0, lvm:vm-121-1)\n"
    )


def test_machine_that_an_import_never_configured_is_not_listed(run: Run, fake_pulumi: Path) -> None:
    steps = [step("delete", tokens.MEMBERSHIP, name, address=name) for name in ("w-1", "w-2")]
    encrypted = {SIGNATURE_KEY: "1b47061264138c4ac30d75fd1eb44270", "ciphertext": "v1:"}
    config = step("same", tokens.CONFIGURATION_APPLY, "w-2", machineConfigurationInput=encrypted)
    resources = [item["oldState"] for item in (*steps, config)]
    resources.append(step("same", tokens.SECRETS, "secrets")["oldState"] | {"importID": "secrets.yaml"})
    (fake_pulumi / "preview").write_text(json.dumps({"steps": steps}))
    (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": resources}}))
    erased = run("up", "--yes")[1].partition("This update erases:")[2].partition("\n\n")[0]
    assert "w-1" not in erased and "w-2 (w-2): the machine is reset" in erased


def test_only_an_update_without_a_preview_may_erase_what_no_plan_listed(run: Run, updates: Updates) -> None:
    assert run("up", "--yes")[0] == run("up", "--yes", "--skip-preview")[0] == 0
    assert [variables.get(CONFIRMED_ERASURES) for variables in updates.environments] == ["", None]


def test_only_a_stack_that_may_have_a_gateway_is_updated_through_the_wrapper(
    run: Run, updates: Updates, checkout: Path, fake_pulumi: Path
) -> None:
    for kind in ("openstack", "scaleway"):
        cluster = small_cluster(kind)
        if kind == "openstack":
            cluster["platform"]["gateway"] = {"address": "203.0.113.20"}
        cluster["platform"]["talosApi"] = {"open": "during-up"}
        cluster["firewall"] = {"talosApi": "198.51.100.7/32", "kubernetesApi": "198.51.100.7/32"}
        load(cluster)  # an invalid stack gets the wrapper too
        (checkout / f"Pulumi.{kind}.yaml").write_text(json.dumps({"config": {"talos-stacks:cluster": cluster}}))
    for options in (["lab"], ["lab", "--config-file=other.yaml"], ["openstack"], ["scaleway"]):
        assert run("up", "--yes", "--skip-preview", "--stack", *options)[0] == 0
    assert updates.commands == [[str(fake_pulumi / "pulumi")], *[list(PULUMI_WRAPPER)] * 3]


def test_update_without_the_wrapper_does_not_start_plugins_that_log_secrets(checkout: Path) -> None:
    with pytest.raises(CliError, match="logflow"):
        prepare_update(read("lab", checkout), ["--stack", "lab", "--logflow"], {})


def test_options_reach_the_preview_and_the_update(run: Run, updates: Updates, fake_pulumi: Path) -> None:
    assert run("up", "--yes", "--parallel", "4", "--continue-on-error", "--refresh")[0] == 0
    assert updates.options == [["--stack", "lab", "--parallel", "4", "--continue-on-error", "--refresh"]]
    assert "preview --json --parallel 4 --refresh --stack lab" in (fake_pulumi / "arguments").read_text()


def test_every_unusable_option_is_rejected(run: Run, updates: Updates) -> None:
    code, _, err = run("up", "--show-secrets", "--logflow", "--strict", "--skip-preview")
    assert (code, updates.options) == (1, [])
    assert all(text in err for text in ("must not contain secrets", "--logflow lets", "--strict cannot", "add --yes"))


def test_failed_machine_change_is_refreshed(run: Run, updates: Updates, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(StateIndex, "needs_refresh", True)
    assert "refreshes the state" in run("up", "--yes")[1]
    assert updates.options == [["--stack", "lab", "--refresh"]]


@pytest.mark.parametrize(
    ("options", "key", "error"),
    [(["--yes"], "", ""), ([], "", "was not created"), (["--yes"], "encryptionsalt: v1\n", "key of an existing stack")],
)
def test_missing_stack_is_created_only_if_confirmed_and_new(
    options: list[str],
    key: str,
    error: str,
    run: Run,
    checkout: Path,
    fake_pulumi: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def fail(_: PulumiStack) -> None:
        raise PulumiError("error: no stack named 'lab' found")

    monkeypatch.setattr(PulumiStack, "deployment", fail)
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(key + file.read_text())
    code, _, err = run("up", *options)
    assert bool(code) is bool(error) and error in err
    assert ("stack select --create" in (fake_pulumi / "arguments").read_text()) is not bool(error)


@pytest.mark.parametrize(
    ("host", "command", "error"),
    [("", "", ""), ("", "pulumi up", "still running"), ("other", "", "recover --stack lab --force")],
)
def test_lock_that_only_pulumi_can_read_is_removed_only_if_its_holder_is_dead(
    host: str, command: str, error: str, run: Run, updates: Updates, monkeypatch: pytest.MonkeyPatch
) -> None:
    holder = f"created by {current_user().name}@{host or socket.gethostname()} (pid {os.getpid() + 1}) at noon"
    updates.results.append(UpdateResult(1, f"the stack is currently locked by 1 lock(s). `pulumi cancel`\n  {holder}"))
    monkeypatch.setattr("talos_stacks.engine.lock_holders.command_line", lambda _: command)
    monkeypatch.setattr("talos_stacks.engine.recovery.recover", lambda *_, **__: ["lock removed"])
    code, out, err = run("up", "--yes")
    assert (code, len(updates.options), "lock removed" in out) == ((1, 1, False) if error else (0, 2, True))
    assert error in err and "cancel" not in out + err


def test_lock_file_decides_over_the_holder_in_the_error(
    run: Run, updates: Updates, monkeypatch: pytest.MonkeyPatch
) -> None:
    holder = f"created by {current_user().name}@{socket.gethostname()} (pid {os.getpid() + 1}) at noon"
    updates.results.append(UpdateResult(1, f"the stack is currently locked by 1 lock(s).\n  {holder}"))
    unknown = [LockHolder("container", 1, "an update in a container")]
    module = "talos_stacks.engine.lock_holders"
    monkeypatch.setattr(f"{module}.command_line", lambda _: "")
    monkeypatch.setattr(f"{module}.current_holders", lambda _: unknown if updates.options else [])
    monkeypatch.setattr("talos_stacks.engine.recovery.recover", lambda *_, **__: [])
    code, _, err = run("up", "--yes")
    assert (code, len(updates.options)) == (1, 1) and "an update in a container" in err


def test_failure_names_the_progress_the_cause_and_the_next_command(run: Run, updates: Updates) -> None:
    rows = Row("w1", ["made", "set up"]), Row("w2", ["made", "set up"]), Row("w3", unfinished="configuring")
    updates.results.append(UpdateResult(255, "w3: is down", rows=rows))
    code, out, _ = run("up", "--yes", "--refresh")
    finished, unfinished, _, cause, resume = out.splitlines()[-5:]
    assert (code, finished, unfinished) == (
        1,
        "  finished      w1, w2: made, set up",
        "  not finished  w3: configuring",
    )
    assert cause == "error: w3: is down" and resume.endswith("resume with: talos-stacks up --stack lab --refresh")


def test_first_update_ends_with_the_command_for_a_kubeconfig(run, checkout, monkeypatch):
    assert run("up", "--yes")[1].endswith("\nTo use the cluster with kubectl, run: talos-stacks kubeconfig\n")
    monkeypatch.chdir(checkout.parent)
    monkeypatch.setenv("PULUMI_STACK", "other")
    _, out, _ = run("up", "--yes", "--stack", "lab", "--project", str(checkout))
    assert out.endswith(f"run: talos-stacks kubeconfig --project {checkout} --stack lab\n")


def test_failed_or_later_update_does_not_suggest_a_kubeconfig(run, updates, fake_pulumi):
    updates.results.append(UpdateResult(1, cause="failed"))
    assert "talos-stacks kubeconfig" not in run("up", "--yes")[1]
    urn = f"urn:pulumi:lab::talos-stacks::{tokens.CLUSTER}${tokens.KUBECONFIG}::kubeconfig"
    resources = [{"urn": urn, "type": tokens.KUBECONFIG, "id": "lab", "custom": True}]
    (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": resources}}))
    code, out, _ = run("up", "--yes")
    assert code == 0 and "succeeded" in out and "talos-stacks kubeconfig" not in out


def test_resume_command_of_a_lab_never_names_the_real_stack(
    run: Run, updates: Updates, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(LAB_PREFIX, "talos-stacks lab run --stack lab --")
    updates.results.append(UpdateResult(130))
    assert run("up", "--yes")[1].endswith("run: talos-stacks lab run --stack lab -- talos-stacks up --stack lab\n")


def test_only_the_newest_logs_are_kept_where_git_ignores_them(run: Run, checkout: Path) -> None:
    (folder := checkout / ".engine/logs/lab").mkdir(parents=True)
    for year in range(2000, 2025):
        (folder / f"{year}Z-up.log").touch()
    run("up", "--yes")
    assert min(folder.iterdir()).name == "2006Z-up.log" and (folder.parent / ".gitignore").read_text() == "*\n"


def test_update_without_steps_is_not_called_up_to_date_while_a_node_is_not_verified(
    run: Run, updates: Updates, fake_pulumi: Path
) -> None:
    (fake_pulumi / "preview").write_text(json.dumps({"steps": []}))
    updates.results.append(
        UpdateResult(0, warnings=("a warning",), report=ProgramReport(unverified=["lab-worker-01 is held"]))
    )
    code, out, _ = run("up", "--yes")
    assert code == 0 and out.endswith("lab has nothing to apply, but lab-worker-01 is held.\n")


PROTECTED = {"op": "same", "urn": JOIN["urn"], "oldState": {}, "newState": {"protect": True}}


@pytest.mark.parametrize(
    ("reason", "count"),
    [
        ({}, 0),
        ({"report": {"is_settled": False}}, 1),
        ({"report": {"unplannable": ["renews a client certificate"]}}, 1),
        ({"report": {"unverified": ["lab-worker-01 has drift"]}}, 1),
        ({"report": {"caveats": ["lab-worker-01 could not be checked"]}}, 1),
        ({"steps": [JOIN]}, 1),
        ({"steps": [PROTECTED]}, 1),
        ({"options": ["--message", "text"]}, 1),
        ({"is_finished": False}, 1),
    ],
)
def test_pulumi_runs_again_unless_the_preview_has_settled_everything(
    reason, count, run, updates, fake_pulumi, monkeypatch
):
    (fake_pulumi / "preview").write_text(json.dumps({"steps": reason.get("steps", [])}))
    fake_report(fake_pulumi, **{"is_settled": True, **reason.get("report", {})})
    monkeypatch.setattr(History, "read", lambda _: History(reason.get("is_finished", True)))
    code, out, _ = run("up", "--yes", *reason.get("options", ()))
    assert (code, len(updates.options)) == (0, count) and (count or out.endswith("lab is up to date.\n"))


def test_update_undoes_only_the_drift_that_its_preview_has_found(run, updates, fake_pulumi):
    assert run("up", "--yes")[0] == run("up", "--yes", "--skip-preview")[0] == 0
    fake_report(fake_pulumi, found=FoundWork(talos={"lab-worker-01": FoundTalos("v1.14.0", "")}))
    assert run("up", "--yes")[0] == 0
    assert [variables.get(CONFIRMED_DRIFT) for variables in updates.environments] == ["", None, "lab-worker-01"]


def test_node_that_was_not_checked_for_drift_is_not_called_up_to_date(run, updates, fake_pulumi):
    (fake_pulumi / "preview").write_text(json.dumps({"steps": []}))
    updates.results.append(UpdateResult(0, report=ProgramReport(caveats=["w1 could not be checked"])))
    assert run("up", "--yes")[1].endswith("lab has nothing to apply, but w1 could not be checked.\n")


def test_plan_that_only_names_an_unreachable_node_ends_with_a_verdict(run, updates, fake_pulumi, monkeypatch):
    (fake_pulumi / "preview").write_text(json.dumps({"steps": []}))
    summary = Preview("lab", unreachable=("lab-worker-01: it is off",))
    monkeypatch.setattr("talos_stacks.engine.planning.update_plan.summarize", lambda *_, **__: summary)
    code, out, _ = run("up", "--refresh")
    assert (code, updates.options) == (0, []) and out.endswith("lab has nothing to apply, so no update ran.\n")


@pytest.mark.parametrize("is_held", [False, True])
def test_work_that_a_command_left_unfinished_is_not_passed_over(run, updates, fake_pulumi, monkeypatch, is_held):
    (fake_pulumi / "preview").write_text(json.dumps({"steps": []}))
    record = OpenRecord("lab-worker-01", "workloads", "the shop is missing", "fix it", is_held)
    module = "talos_stacks.engine.planning.resuming"
    monkeypatch.setattr(f"{module}.StackState", Mock())
    monkeypatch.setattr(f"{module}.find_open_records", lambda *_: [record])
    code, _, err = run("up")
    assert (code, updates.options) == (int(not is_held), [])
    assert is_held or ("the shop is missing" in err and "add --yes" in err)


def test_records_that_cannot_be_read_are_not_taken_for_none(run, updates, fake_pulumi, monkeypatch):
    (fake_pulumi / "preview").write_text(json.dumps({"steps": []}))
    module = "talos_stacks.engine.planning.resuming"
    monkeypatch.setattr(f"{module}.StackState", Mock())
    monkeypatch.setattr(f"{module}.find_open_records", lambda *_: Unknown("no API server is ready", ""))
    code, _, err = run("up")
    assert (code, updates.options) == (1, []) and "no API server is ready" in err


def test_unfinished_update_is_refreshed_and_not_passed_over(run: Run, updates: Updates, fake_pulumi: Path) -> None:
    (fake_pulumi / "preview").write_text(json.dumps({"steps": []}))
    kind, outputs = tokens.MACHINE_SECRETS, {BEGUN: begun_output("last", ())}
    resources = [{"urn": f"urn:pulumi:lab::talos-stacks::{kind}::machine-secrets", "type": kind, "outputs": outputs}]
    (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": resources}}))
    code, _, err = run("up")
    assert (code, updates.options) == (1, []) and "did not finish; to check its nodes and finish it, add --yes" in err
    assert (run("up", "--yes")[0], updates.options) == (0, [["--stack", "lab", "--refresh"]])


@pytest.mark.parametrize("command", ["up", "preview"])
@pytest.mark.parametrize(
    ("written", "problem"),
    [("", "has written no report"), ("a patch=1234\n", "unknown format"), ('{"version": 0}\n', "unknown format")],
)
def test_program_of_another_release_is_rejected(command, written, problem, run, updates, fake_pulumi):
    (fake_pulumi / "report").write_text(written)
    code, _, err = run(command, *(["--yes"] if command == "up" else []))
    assert (code, updates.options) == (1, []) and problem in err and "another release of talos-stacks" in err


def test_wording_of_a_message_changes_no_plan(run, fake_pulumi):
    note = {"severity": "info", "message": 'host outage: {"stopping": {"121": "w1"}}'}
    (fake_pulumi / "preview").write_text(json.dumps({"diagnostics": [note]}))
    code, out, _ = run("up")
    assert code == 0 and "no changes in lab" in out


@pytest.mark.parametrize(("options", "times"), [([], 2), (["--yes"], 1)])
def test_plan_does_not_promise_to_wipe_a_dead_machine(options, times, run, fake_pulumi, monkeypatch):
    (fake_pulumi / "preview").write_text(json.dumps({"steps": [step("replace", tokens.MEMBERSHIP, "w-1")]}))
    summary = Preview("lab", unreachable_removals={"w-1": "it is off"})
    monkeypatch.setattr("talos_stacks.engine.planning.update_plan.summarize", lambda *_, **__: summary)
    monkeypatch.setattr("sys.stdin", Keyboard("y\n"))
    code, out, _ = run("up", *options)
    assert code == 0 and "wipes" not in out
    assert out.count("w-1: the machine is reset only if it still answers") == times
