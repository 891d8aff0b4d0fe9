"""The suite's settings and guards. No test here opens a connection."""

import io
from unittest.mock import AsyncMock

import httpx
import pytest
import yaml

from tests.cli.updates import Keyboard
from tests.e2e.support.probing import Probes
from tests.e2e.support.rehearsal import CHECKOUT
from tests.real import __main__ as suite
from tests.real.availability import expect_one_down_at_most
from tests.real.cluster import Cluster
from tests.real.expectations import StepError
from tests.real.project import Project
from tests.real.settings import CONTROL_PLANES, OPTIONAL, REQUIRED, SettingsError, read_settings
from tests.real.steps import STEPS
from tests.real.versions import version_variables
from tests.real.workload import IMAGE, NODE_PORT, Requests
from tests.versions import DEFAULT, KUBERNETES, PREVIOUS_KUBERNETES, TALOS

VALID = {
    "REAL_CONTROL_PLANES": "203.0.113.11,203.0.113.12,203.0.113.13",
    "REAL_WORKER": "203.0.113.21",
    "REAL_SUBNET": "203.0.113.0/24",
    "REAL_GATEWAY": "203.0.113.1",
    "REAL_INTERFACE": "eth0",
    "REAL_VIP": "203.0.113.10",
    "REAL_INSTALL_DISK": "/dev/disk/by-path/pci-0000:00:05.0",
    "REAL_TALOS": TALOS,
    "REAL_KUBERNETES": PREVIOUS_KUBERNETES,
    "REAL_KUBERNETES_UPGRADE": KUBERNETES,
    "REAL_PLUGIN": "fake",
}


def settings(**changes):
    return read_settings(VALID | changes, tuple(STEPS))


def errors(environment):
    with pytest.raises(SettingsError) as raised:
        read_settings(environment, tuple(STEPS))
    return str(raised.value).splitlines()


def test_every_missing_variable_is_reported_once():
    assert [line.partition(":")[0] for line in errors({})] == [*REQUIRED, "REAL_VIP"]


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("REAL_CONTROL_PLANES", "203.0.113.11,203.0.113.12", "is not three addresses"),
        ("REAL_CONTROL_PLANES", "203.0.113.11,203.0.113.12,cp3", "cp3"),
        ("REAL_WORKER", "203.0.113.11", "203.0.113.11"),
        ("REAL_WORKER", "198.51.100.21", "198.51.100.21"),
        ("REAL_VIP", "203.0.113.1", "is also the gateway"),
        ("REAL_INSTALL_DISK", "/dev/sda", "a different disk after a reboot"),
        ("REAL_INSTALL_DISK", "[{serial: a}, {serial: b}]", "a YAML list of four"),
        ("REAL_INSTALL_DISK", "{serial", "cannot use"),
        ("REAL_TALOS", "1.13", "1.13"),
        ("REAL_KUBERNETES_UPGRADE", PREVIOUS_KUBERNETES, "equals REAL_KUBERNETES"),
        ("REAL_KUBERNETES_UPGRADE", "v1.34.0", "cannot upgrade"),
        ("REAL_TALOS_UPGRADE", "latest", "latest"),
        ("REAL_PATCHES", "no-such-folder", "is not a folder"),
        ("REAL_CLUSTER", "no-such-file.yaml", "cannot read"),
        ("REAL_PLUGIN", "stub", "valid values: real, fake"),
        ("REAL_WORKLOAD", "off", "valid values: service, pods, none"),
        ("REAL_UNUSED_ADDRESS", "203.0.113.1", "that no host has"),
        ("REAL_UNUSED_ADDRESS", "198.51.100.99", "an address in REAL_SUBNET"),
        ("REAL_ERASE", "no", "valid values: yes"),
        ("REAL_FROM", "up", "valid values: wrong-install-disk, first-up, "),
        ("REAL_UNTL", "patch", "did you mean REAL_UNTIL?"),
    ],
)
def test_error_names_its_variable(variable, value, message):
    lines = errors(VALID | {variable: value})
    assert all(line.startswith(f"{variable}: ") for line in lines) and message in lines[0]


def test_errors_of_all_kinds_are_reported_together():
    wrong = {"REAL_WORKER": "", "REAL_FROM": "restore", "REAL_UNTIL": "patch", "REAL_INSTALL_DISK": "/dev/sda"}
    variables = {line.partition(":")[0] for line in errors(VALID | wrong | {"REAL_TALOS_UPGRADE": TALOS})}
    assert variables == {"REAL_WORKER", "REAL_UNTIL", "REAL_INSTALL_DISK", "REAL_TALOS_UPGRADE"}


def test_variables_of_other_programs_are_ignored():
    assert settings(REAL_USER="root", REAL_HOME="/root") == settings()


def test_steps_range_from_first_to_last_inclusive():
    assert settings(REAL_FROM="patch", REAL_UNTIL="bad-flag").steps == (
        "patch",
        "failed-volume",
        "good-flag",
        "bad-flag",
    )


def test_each_machine_can_have_its_own_install_disk():
    nodes = settings(REAL_INSTALL_DISK="[{serial: a}, {serial: b}, {serial: c}, {serial: d}]").cluster["nodes"]
    assert [node["installDisk"]["serial"] for node in nodes] == ["a", "b", "c", "d"]


def test_extra_keys_merge_and_cannot_add_machines(tmp_path):
    extra = {"network": {"discovery": False}, "nodes": [{"name": "other", "role": "worker", "address": "203.0.113.99"}]}
    (tmp_path / "cluster.yaml").write_text(yaml.safe_dump(extra))
    merged = settings(REAL_CLUSTER=str(tmp_path / "cluster.yaml"))
    assert merged.cluster["network"] == settings().cluster["network"] | {"discovery": False}
    assert merged.addresses == settings().addresses


def test_folder_with_other_files_is_rejected(tmp_path):
    (tmp_path / "notes.txt").touch()
    (error,) = Project(settings(REAL_FOLDER=str(tmp_path))).errors()
    assert "is not the work folder of an earlier run" in error


def test_work_folder_of_other_machines_is_rejected(tmp_path):
    (tmp_path / "machines.txt").write_text("203.0.113.11, 203.0.113.12, 203.0.113.13, 203.0.113.21")
    assert list(Project(settings(REAL_FOLDER=str(tmp_path))).errors()) == []
    (error,) = Project(settings(REAL_FOLDER=str(tmp_path), REAL_WORKER="203.0.113.22")).errors()
    assert "belongs to a run on 203.0.113.11" in error


def test_resuming_needs_an_earlier_run(tmp_path):
    (error,) = Project(settings(REAL_FOLDER=str(tmp_path), REAL_FROM="patch")).errors()
    assert "has no run to resume" in error


def test_missing_plugin_is_never_replaced_silently(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path))
    (error,) = Project(settings(REAL_FOLDER=str(tmp_path), REAL_PLUGIN="")).errors()
    assert "not installed" in error and "REAL_PLUGIN=fake" in error


def test_overlapping_outages_fail_and_consecutive_ones_pass():
    first, second, third = CONTROL_PLANES
    results = {first: Probes(outages=[(0, 10)]), second: Probes(outages=[(11, 20)]), third: Probes(outages=[(21, 30)])}
    expect_one_down_at_most(results)
    results[third].outages.append((7, 12))
    with pytest.raises(StepError, match=f"{first} and {third} were down together for 3.0 s"):
        expect_one_down_at_most(results)


@pytest.mark.asyncio
async def test_request_fails_only_if_its_retry_through_another_node_fails():
    urls, down, requests = [httpx.URL(f"http://{node}") for node in CONTROL_PLANES], set(), Requests()

    def respond(request):
        if request.url.host in down:
            raise httpx.ConnectError("connection refused")
        return httpx.Response(200)

    async with httpx.AsyncClient(transport=httpx.MockTransport(respond)) as client:
        for node in CONTROL_PLANES[:2]:
            requests.expect_no_outage()
            down.add(node)
            for _ in urls:
                await requests.send(client, urls)
    with pytest.raises(StepError, match="1 of 6 requests to the Service failed, 3 needed a retry"):
        requests.expect_no_outage()


def test_scheduled_workflow_has_valid_settings_with_every_real_part():
    workflow = yaml.safe_load((CHECKOUT / ".github/workflows/real.yml").read_text())
    job = workflow["jobs"]["qemu"]
    assert any('-m tests.real.versions >>"$GITHUB_ENV"' in step.get("run", "") for step in job["steps"])
    assert job["env"].keys().isdisjoint(version_variables())
    scheduled = read_settings(job["env"] | version_variables(), tuple(STEPS))
    assert scheduled.confirmed and not scheduled.fake_plugin and scheduled.steps == tuple(STEPS)
    assert scheduled.unused_address and scheduled.workload == "service"
    first = scheduled.cluster["versions"]
    last = first | {"talos": scheduled.talos_upgrade or first["talos"], "kubernetes": scheduled.kubernetes_upgrade}
    assert last == DEFAULT
    assert scheduled.talos_upgrade or TALOS.endswith(".0")


def test_manual_lists_every_variable_and_step():
    manual = (CHECKOUT / "tests/real/README.md").read_text()
    assert [name for name in (*REQUIRED, *OPTIONAL, *STEPS, IMAGE, NODE_PORT) if f"`{name}`" not in manual] == []


@pytest.fixture
def steps(monkeypatch, tmp_path):
    """The steps of a suite whose machines are in maintenance mode. Neither they nor its preparation do anything."""
    for name, value in (VALID | {"REAL_FOLDER": str(tmp_path)}).items():
        monkeypatch.setenv(name, value)
    steps = {name: AsyncMock(return_value="") for name in STEPS}
    monkeypatch.setattr(suite, "STEPS", steps)
    monkeypatch.setattr(suite, "_prepare", AsyncMock())
    monkeypatch.setattr(Cluster, "maintenance_error", AsyncMock(return_value=""))
    return steps


def taken(steps):
    return [name for name, step in steps.items() if step.called]


@pytest.mark.parametrize(
    ("stdin", "reason"), [(io.StringIO("erase\n"), "REAL_ERASE=yes"), (Keyboard("yes\n"), "Not con")]
)
def test_nothing_changes_without_confirmation(steps, monkeypatch, capsys, stdin, reason):
    monkeypatch.setattr("sys.stdin", stdin)
    assert (suite.main(), taken(steps), suite._prepare.called) == (2, [], False)
    out, err = capsys.readouterr()
    assert reason in err and all(address in out for address in settings().addresses.values())


def test_new_run_rejects_configured_machines(steps, monkeypatch, capsys):
    monkeypatch.setenv("REAL_ERASE", "yes")
    Cluster.maintenance_error.return_value = "it is not in maintenance mode"
    assert (suite.main(), taken(steps)) == (2, []) and "not in maintenance mode" in capsys.readouterr().err


def test_confirmed_run_stops_after_the_named_step_and_records_nothing(steps, monkeypatch, capsys):
    monkeypatch.setattr("sys.stdin", Keyboard("erase\n"))
    monkeypatch.setenv("REAL_UNTIL", "patch")
    assert (suite.main(), taken(steps)) == (0, ["wrong-install-disk", "first-up", "second-up", "patch"])
    out = capsys.readouterr().out
    assert "REAL_RECORD is not set" in out and "REAL_FROM=failed-volume" in out


def test_run_stops_at_the_first_failed_step(steps, monkeypatch, capsys):
    monkeypatch.setenv("REAL_ERASE", "yes")
    steps["first-up"].side_effect = StepError("no Node is ready")
    assert (suite.main(), taken(steps)[-1]) == (1, "first-up") and "REAL_FROM=first-up" in capsys.readouterr().out
