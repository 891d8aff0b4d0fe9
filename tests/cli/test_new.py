"""`new`: from nothing to a stack that a preview takes."""

import io
import json
import os
import pty
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from talos_stacks.cli.new.files import project_files
from tests.cli.conftest import ROOT, Run

MACHINES = {
    "controlplanes": "10.20.0.111 10.20.0.112 10.20.0.113",
    "workers": "10.20.0.121",
    "network.vip": "10.20.0.5",
}
DISK = "/dev/disk/by-path/pci-0000:00:17.0-ata-1"
ID = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
PLATFORMS = {
    "bare-metal": {"nodes.installDisk": DISK},
    "proxmox": {"platform.endpoint": "https://pve.example.internal:8006", "nodes.memory": "16384"},
    "openstack": {
        "platform.authUrl": "https://cloud.example.net:5000/v3",
        "platform.applicationCredential": ID.replace("-", ""),
        "platform.externalNetwork": ID,
    },
    "scaleway": {
        "apiServer.loadBalancers": "10.20.0.6",
        "platform.project": ID,
        "platform.gateway.address": "203.0.113.10",
        "platform.gateway.ip": ID,
    },
}


def given(platform: str, **more: str) -> list[str]:
    answers = {**MACHINES, **PLATFORMS[platform], **more}
    if platform == "scaleway":
        del answers["network.vip"]
    return [
        "--platform",
        platform,
        *(word for place, value in answers.items() for word in ("--set", f"{place}={value}")),
    ]


@pytest.fixture(autouse=True)
def nobody_is_there(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("platform", PLATFORMS)
def test_a_new_project_has_nothing_wrong_and_says_what_comes_next(platform: str, tmp_path: Path, run: Run) -> None:
    code, out, err = run("new", "mine", *given(platform))
    assert (code, err) == (0, "")
    assert "make rehearse STACK=mine" in out
    project = tmp_path / "mine"
    code, out, err = run("check", "--project", str(project), "--without-secrets")
    assert (code, out) == (0, "mine: nothing is wrong\n")
    assert not [line for line in err.splitlines() if "no stack" in line]
    cluster = yaml.safe_load((project / "Pulumi.mine.yaml").read_text())["config"]["talos-stacks:cluster"]
    assert [node["name"] for node in cluster["nodes"]] == [
        *(f"mine-controlplane-{number:02}" for number in (1, 2, 3)),
        "mine-worker-01",
    ]
    assert os.access(project / "provider/pulumi-resource-talos-lifecycle", os.X_OK)
    assert not list((project / "patches").glob("node/*")), "of the machines of somebody else's stack"


def test_a_project_is_to_the_engine_what_the_checkout_is(run: Run, tmp_path: Path) -> None:
    assert run("new", "template", "--empty")[0] == 0
    ours, theirs = (yaml.safe_load((folder / "Pulumi.yaml").read_text()) for folder in (ROOT, tmp_path / "template"))
    assert ours == theirs
    assert not list((tmp_path / "template").glob("Pulumi.*.yaml")) and not (tmp_path / "template/.venv").exists()


WHEEL = "https://git.example.net/releases/v0.1.0/talos_stacks-0.1.0-py3-none-any.whl"


@pytest.mark.parametrize(
    ("origin", "named"),
    [
        (None, "talos-stacks==0.1.0"),
        ({"url": WHEEL, "archive_info": {"hashes": {"sha256": "12ab"}}}, f"talos-stacks @ {WHEEL}#sha256=12ab"),
        ({"url": WHEEL, "archive_info": {}}, f"talos-stacks @ {WHEEL}"),
        (
            {"url": "https://git.example.net/talos-stacks.git", "vcs_info": {"vcs": "git", "commit_id": "34cd"}},
            "talos-stacks @ git+https://git.example.net/talos-stacks.git@34cd",
        ),
    ],
)
def test_a_project_takes_the_program_from_where_it_was_installed(
    origin: dict[str, object] | None, named: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    said = None if origin is None else json.dumps(origin)
    installed = SimpleNamespace(version="0.1.0", read_text={"direct_url.json": said}.get)
    monkeypatch.setattr("importlib.metadata.distribution", lambda _: installed)
    assert project_files()["requirements.txt"].splitlines()[0] == named


def test_another_stack_joins_the_first_and_touches_nothing_else(run: Run, tmp_path: Path) -> None:
    run("new", "mine", *given("bare-metal"))
    (tmp_path / "mine/patches/all/70-mine.yaml").write_text("machine: {sysctls: {vm.swappiness: '1'}}\n")
    (tmp_path / "mine/README.md").write_text("ours\n")
    more = {"name": "second", "controlplanes": "10.30.0.111", "workers": "none", "network.vip": "10.30.0.5"}
    assert run("new", "mine", *given("bare-metal", **more))[0] == 0
    assert (tmp_path / "mine/README.md").read_text() == "ours\n"
    assert run("check", "--project", "mine")[1] == "mine: nothing is wrong\nsecond: nothing is wrong\n"


def test_all_that_is_missing_is_said_at_once_and_nothing_is_written(run: Run, tmp_path: Path) -> None:
    code, _, err = run("new", "mine", "--platform", "proxmox", "--set", "controlplanes=10.0.0.111")
    assert code == 1
    assert err.splitlines() == [
        "error: these answers are missing:",
        "  --set network.vip=…: a free address in it, at which the control planes answer for Kubernetes",
        "  --set platform.endpoint=…: the URL of Proxmox VE's API, such as https://pve.example.internal:8006",
    ]
    assert not (tmp_path / "mine").exists()


def test_what_cannot_be_right_is_refused_and_nothing_is_written(run: Run, tmp_path: Path) -> None:
    code, _, err = run("new", "mine", *given("proxmox", **{"network.vip": "10.20.0.111", "nodes.memory": "much"}))
    assert code == 1
    assert "nodes[0].memory: much" in err
    assert not (tmp_path / "mine").exists()


@pytest.mark.parametrize(
    ("answers", "said"),
    [
        ({"controlplanes": "fd00::11"}, "--set controlplanes=fd00::11: fd00::11 is no IPv4 address;"),
        ({"platform.kind": "bare-metal"}, "platform.kind is bare-metal and proxmox: say it once"),
    ],
)
def test_an_answer_that_cannot_be_one_is_said_at_its_place(answers: dict[str, str], said: str, run: Run) -> None:
    code, _, err = run("new", "mine", *given("proxmox", **answers))
    assert code == 1 and said in err


def test_vms_at_low_addresses_get_ids_that_proxmox_takes(run: Run, tmp_path: Path) -> None:
    assert run("new", "mine", *given("proxmox", controlplanes="10.20.0.11", workers="10.20.0.121"))[0] == 0
    cluster = yaml.safe_load((tmp_path / "mine/Pulumi.mine.yaml").read_text())["config"]["talos-stacks:cluster"]
    assert [node.get("vmId") for node in cluster["nodes"]] == [1011, None]


def test_a_stack_that_is_there_is_replaced_only_by_force(run: Run, tmp_path: Path) -> None:
    assert run("new", "mine", *given("bare-metal"))[0] == 0
    other = given("bare-metal", workers="none")
    code, _, err = run("new", "mine", *other)
    assert code == 1 and "nothing was written: these files differ; replace them with --force" in err
    assert run("new", "mine", *other, "--force")[0] == 0
    code, _, err = run("new", "mine", "--empty")
    assert (code, err) == (1, "error: mine is a project already; nothing was written\n")


@pytest.mark.parametrize("answer", ["colour=red", "network.vip"])
def test_an_answer_to_no_question_is_refused(answer: str, run: Run) -> None:
    code, _, err = run("new", "mine", "--platform", "proxmox", "--set", answer)
    assert code == 1
    assert err.startswith(
        f"error: {answer}: an answer is PLACE=VALUE; the places are apiServer.loadBalancers, controlplanes,"
    )


def test_a_folder_with_other_things_is_left_alone(run: Run, tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/thesis.txt").write_text("")
    assert run("new", "mine", *given("bare-metal")) == (
        1,
        "",
        "error: mine is neither empty nor a project: name a new folder\n",
    )


def test_a_person_is_asked_and_may_correct_what_was_wrong(tmp_path: Path) -> None:
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "talos_stacks.cli", "new", str(tmp_path / "home")]
    # The second control plane's address is the VIP's; the second time only that is typed again.
    first = ["baremetal", "bare-metal", "", "10.0.0.11", "10.0.0.5", "", "", "10.0.0.5", "", DISK]
    second = ["", "", "", "none", "", "", "", "", ""]
    with subprocess.Popen(command, cwd=ROOT, stdin=theirs, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        os.write(ours, "".join(f"{line}\n" for line in (*first, *second)).encode())
        out, err = process.communicate(timeout=60)
    assert process.returncode == 0, err.decode()
    assert "This cannot be right:" in err.decode() and "10.0.0.5" in err.decode()
    assert b"home/Pulumi.home.yaml; next, in that folder:" in out
    cluster = yaml.safe_load((tmp_path / "home/Pulumi.home.yaml").read_text())["config"]["talos-stacks:cluster"]
    assert [node["address"] for node in cluster["nodes"]] == ["10.0.0.11"]
    assert cluster["network"] == {
        "nodes": "10.0.0.0/24",
        "gateway": "10.0.0.1",
        "vip": "10.0.0.5",
        "interface": "eth0",
        "nameservers": ["10.0.0.1"],
    }
