"""The settings of a run on Proxmox VE. No test here opens a connection."""

import shlex

import pytest
import yaml

from tests.checkout import ROOT
from tests.real.project import Project
from tests.real.proxmox.steps import STEPS
from tests.real.proxmox.variables import INAPPLICABLE, OPTIONAL, REQUIRED
from tests.real.settings import CONTROL_PLANES, WORKER, SettingsError, read_settings

TOKEN = "suite@pve!real=0f6b1c1e-7a52-4d0c-9b1e-3c5d2e8a4f70"
MANUAL = (ROOT / "tests/real/README.md").read_text()


@pytest.fixture
def valid(tmp_path):
    """The variables of the manual's command, with a token file that exists."""
    (command,) = (block for block in MANUAL.split("```") if block.startswith("console") and "REAL_PROXMOX" in block)
    variables = dict(word.split("=") for word in shlex.split(command) if "=" in word)
    (tmp_path / "token").write_text(f"{TOKEN}\n")
    return variables | {"REAL_PROXMOX_TOKEN_FILE": str(tmp_path / "token"), "REAL_FOLDER": str(tmp_path / "work")}


def settings(environment):
    return read_settings(environment, tuple(STEPS))


def errors(environment):
    with pytest.raises(SettingsError) as raised:
        settings(environment)
    return str(raised.value).splitlines()


def test_first_stack_file_has_only_the_control_plane_node(valid):
    read = settings(valid)
    assert {node["name"]: node["vmId"] for node in read.cluster["nodes"]} == {CONTROL_PLANES[0]: 9001, WORKER: 9002}
    assert read.first_cluster["nodes"] == read.cluster["nodes"][:1]


def test_one_variable_of_proxmox_asks_for_all_others():
    missing = [line.partition(":")[0] for line in errors({"REAL_PROXMOX_VM_IDS": "9001,9002"})]
    assert missing == [*REQUIRED, "REAL_VIP"]


@pytest.mark.parametrize(
    ("variable", "value", "message"),
    [
        ("REAL_PROXMOX_URL", "http://pve.example.internal:8006", "https"),
        ("REAL_PROXMOX_ULR", "https://pve.example.internal:8006", "did you mean REAL_PROXMOX_URL?"),
        ("REAL_PROXMOX_VM_IDS", "9001", "is not two numbers"),
        ("REAL_PROXMOX_VM_IDS", "9001,9001", "9001"),
        ("REAL_PROXMOX_VM_IDS", "9001,99", "100"),
        ("REAL_CONTROL_PLANES", "192.168.1.241,192.168.1.243,192.168.1.244", "is not one address"),
        ("REAL_WORKER", "198.51.100.21", "198.51.100.21"),
        ("REAL_TALOS_UPGRADE", "latest", "latest"),
        *((variable, "x", "has no effect on Proxmox VE") for variable in INAPPLICABLE),
    ],
)
def test_error_names_its_variable(valid, variable, value, message):
    lines = errors(valid | {variable: value})
    assert all(line.startswith(f"{variable}: ") for line in lines) and message in lines[0]


def test_address_that_gives_no_vm_id_asks_for_the_ids(valid):
    (error,) = errors(valid | {"REAL_PROXMOX_VM_IDS": "", "REAL_WORKER": "192.168.1.42"})
    assert error.startswith("REAL_PROXMOX_VM_IDS: ")


def test_token_is_never_printed(valid, tmp_path):
    (tmp_path / "secret").write_text(TOKEN.partition("=")[2])
    mistakes = [
        ("REAL_PROXMOX_TOKEN", TOKEN, "put it into a file"),
        ("REAL_PROXMOX_TOKEN_FILE", TOKEN, "cannot read the file"),
        ("REAL_PROXMOX_TOKEN_FILE", str(tmp_path / "secret"), "the file has no API token"),
    ]
    for variable, value, message in mistakes:
        (error,) = errors(valid | {variable: value})
        assert message in error and TOKEN[-12:] not in error
    assert settings(valid).proxmox_token == TOKEN and TOKEN not in repr(settings(valid))


def test_extra_keys_add_to_the_platform_and_cannot_change_its_host(valid, tmp_path):
    (tmp_path / "cluster.yaml").write_text(yaml.safe_dump({"platform": {"bridge": "vmbr1", "host": "other"}}))
    merged = settings(valid | {"REAL_CLUSTER": str(tmp_path / "cluster.yaml")})
    assert merged.cluster["platform"] == settings(valid).cluster["platform"] | {"bridge": "vmbr1"}


def test_missing_plugin_is_reported(valid, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path))
    (error,) = Project(settings(valid | {"REAL_PLUGIN": "fake"})).errors()
    assert "the Proxmox VE provider plugin is not installed" in error


def test_manual_lists_every_variable_and_step():
    assert [name for name in (*REQUIRED, *OPTIONAL, *STEPS) if f"`{name}`" not in MANUAL] == []
