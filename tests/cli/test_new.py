"""`talos-stacks new`."""

import io
import json
import os
import pty
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from talos_stacks.cli.commands.new.questions import all_keys, prompt, value_error
from talos_stacks.cli.main import main
from talos_stacks.cli.options import Options, selected_stack
from talos_stacks.project.requirements import release_lines
from tests.cli.new_answers import DISK, GATEWAY, GUIDES, ID, PLATFORMS, VARIANTS, arguments
from tests.cli.support import ROOT, Run
from tests.docs.examples import guide_cluster
from tests.docs.outputs import assert_documented
from tests.pipelines.gitlab import commit, git
from tests.terminal import layout_problems, on_terminal
from tests.topology.stacks import CLUSTER_KEY

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def no_terminal(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("platform", PLATFORMS)
def test_new_project_is_valid_and_prints_next_steps(platform: str, tmp_path: Path, run: Run) -> None:
    code, out, err = run("new", "mine", *arguments(platform))
    assert (code, err) == (0, "")
    assert "talos-stacks rehearse --stack mine" in out
    project = tmp_path / "mine"
    code, out, err = run("check", "--project", str(project), "--without-secrets")
    assert (code, out) == (0, "mine: no findings\n")
    assert not [line for line in err.splitlines() if "project:" in line]
    cluster = yaml.safe_load((project / "Pulumi.mine.yaml").read_text())["config"]["talos-stacks:cluster"]
    assert [node["name"] for node in cluster["nodes"]] == [
        *(f"mine-controlplane-{number:02}" for number in (1, 2, 3)),
        "mine-worker-01",
    ]
    assert os.access(project / "provider/pulumi-resource-talos-lifecycle", os.X_OK)
    assert {path.name for path in (project / "patches").rglob("*")} == {"all", "controlplane", "worker"}


@pytest.mark.parametrize(
    ("platform", "new", "check"),
    [
        ("proxmox", "proxmox-new", "proxmox-check"),
        ("openstack", "openstack-new", "openstack-check"),
        ("scaleway", "scaleway-new", "scaleway-check"),
    ],
    ids=["proxmox", "openstack", "scaleway"],
)
def test_guide_shows_what_new_writes_and_prints(platform: str, new: str, check: str, run: Run) -> None:
    name = GUIDES[platform]["name"]
    assert_documented(new, run("new", name, *arguments(platform, **GUIDES[platform]))[1])
    assert yaml.safe_load(Path(name, f"Pulumi.{name}.yaml").read_text())["config"][CLUSTER_KEY] == guide_cluster(
        platform
    )
    assert_documented(check, run("check", "--project", name)[1])


@pytest.mark.parametrize(
    ("answers", "mode"),
    [
        ({}, "during-up"),
        ({"platform.talosApi.open": "true"}, True),
        ({"platform.talosApi.open": "false"}, False),
        ({"network.nodes": "10.20.0.0/16", "workers": "10.20.200.1"}, False),  # It is beyond the gateway's ports.
    ],
)
def test_scaleway_stack_gets_port_forwards(answers: dict[str, str], mode: object, tmp_path: Path, run: Run) -> None:
    assert run("new", "mine", *arguments("scaleway", **answers))[0] == 0
    cluster = yaml.safe_load((tmp_path / "mine/Pulumi.mine.yaml").read_text())["config"]["talos-stacks:cluster"]
    assert cluster["platform"]["talosApi"] == {"open": mode}
    firewall = {"talosApi": ["198.51.100.7/32"], "kubernetesApi": ["198.51.100.7/32"]}
    assert cluster["firewall"] == firewall, "an answer that is given always counts"


@pytest.mark.parametrize("platform", ["bare-metal", "proxmox"])
def test_public_addresses_need_the_addresses_that_may_reach_them(platform: str, run: Run) -> None:
    public = {"controlplanes": "5.9.0.111", "workers": "none", "network.vip": "5.9.0.5"}
    code, _, err = run("new", "mine", *arguments(platform, **public))
    assert code == 1 and "--set firewall.talosApi=…" in err
    assert run("new", "mine", *arguments(platform, **public, **{"firewall.talosApi": "198.51.100.7"}))[0] == 0
    assert run("check", "--project", "mine", "--without-secrets")[0] == 0


def test_scaleway_port_forwards_need_the_addresses_that_may_use_them(run: Run) -> None:
    code, _, err = run("new", "mine", *arguments("scaleway")[:-2])
    assert code == 1 and "--set firewall.talosApi=…: the public addresses" in err


@pytest.mark.parametrize(("platform", "answers"), VARIANTS.values(), ids=VARIANTS)
def test_every_variant_has_no_warning_and_says_where_pods_run(platform, answers, run: Run, tmp_path: Path) -> None:
    assert run("new", "mine", *arguments(platform, **answers))[::2] == (0, "")
    assert run("check", "--project", "mine", "--without-secrets")[:2] == (0, "mine: no findings\n")
    assert _written(tmp_path)["allowSchedulingOnControlPlanes"] is (answers.get("workers") == "none")


@pytest.mark.parametrize(("mode", "is_asked"), [("", True), ("true", True), ("false", False)])
def test_scaleway_prompt_requires_the_address_for_port_forwards(mode, is_asked, monkeypatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO(f"{mode}\n\n198.51.100.7\n"))
    given = {"platform.kind": "scaleway", "controlplanes": "10.20.0.11", "network.nodes": "10.20.0.0/24"}
    answers = prompt(given, all_keys() - {"platform.talosApi.open", "firewall.talosApi"})
    assert answers.get("firewall.talosApi") == ("198.51.100.7" if is_asked else None)


def test_project_file_matches_the_checkout(run: Run, tmp_path: Path) -> None:
    assert run("new", "template", "--empty")[0] == 0
    ours, theirs = (yaml.safe_load((folder / "Pulumi.yaml").read_text()) for folder in (ROOT, tmp_path / "template"))
    assert ours == theirs
    assert not list((tmp_path / "template").glob("Pulumi.*.yaml")) and not (tmp_path / "template/.venv").exists()


def test_project_without_patches_folder_supports_every_offline_command(run: Run, tmp_path: Path) -> None:
    run("new", "mine", *arguments("bare-metal"))
    project = tmp_path / "mine"
    shutil.rmtree(project / "patches")
    git(project, "init", "--quiet")
    commit(project)
    assert run("check", "--project", "mine") == (0, "mine: no findings\n", "")
    assert run("render", "--project", "mine")[0] == 0
    _, out, _ = run("explain", "mine-worker-01", "HostnameConfig:hostname", "--project", "mine")
    assert "patches/all/10-hostname.yaml.j2:6 (built in)" in out
    assert run("diff", "--from-rev", "HEAD", "--project", "mine")[0] == 0
    (project / "patches/all").mkdir(parents=True)
    (project / "patches/all/31-kubeprism.yaml").write_text(
        "{apiVersion: v1alpha1, kind: KubePrismConfig, port: 7446}\n"
    )
    code, out, _ = run("diff", "--from-rev", "HEAD", "--project", "mine")
    assert code == 2 and "KubePrismConfig:port: 7445 -> 7446" in out


WHEEL = "https://git.example.net/releases/v0.1.0/talos_stacks-0.1.0-py3-none-any.whl"


@pytest.mark.parametrize(
    ("origin", "requirement"),
    [
        (None, "talos-stacks @ file:///URL-OF-THE-RELEASE/talos_stacks-0.1.0-py3-none-any.whl"),
        ({"url": WHEEL, "archive_info": {"hashes": {"sha256": "12ab"}}}, f"talos-stacks @ {WHEEL}#sha256=12ab"),
        ({"url": WHEEL, "archive_info": {}}, f"talos-stacks @ {WHEEL}"),
        (
            {"url": "https://git.example.net/talos-stacks.git", "vcs_info": {"vcs": "git", "commit_id": "34cd"}},
            "talos-stacks @ git+https://git.example.net/talos-stacks.git@34cd",
        ),
    ],
)
def test_requirement_points_to_the_install_source(
    origin: dict[str, object] | None, requirement: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    recorded = None if origin is None else json.dumps(origin)
    installed = SimpleNamespace(version="0.1.0", read_text={"direct_url.json": recorded}.get)
    monkeypatch.setattr("importlib.metadata.distribution", lambda _: installed)
    lines = release_lines()
    assert next(line for line in lines if not line.startswith("#")) == requirement


def test_adding_a_stack_changes_no_other_file(run: Run, tmp_path: Path) -> None:
    run("new", "mine", *arguments("bare-metal"))
    (tmp_path / "mine/patches/all/70-mine.yaml").write_text("machine: {sysctls: {vm.swappiness: '1'}}\n")
    (tmp_path / "mine/README.md").write_text("ours\n")
    overrides = {"name": "second", "controlplanes": "10.30.0.111", "workers": "none", "network.vip": "10.30.0.5"}
    assert run("new", "mine", *arguments("bare-metal", **overrides))[0] == 0
    assert (tmp_path / "mine/README.md").read_text() == "ours\n"
    assert run("check", "--project", "mine")[1] == "mine: no findings\nsecond: no findings\n"


@pytest.mark.parametrize("workers", ["none", "10.20.0.121"])
def test_stack_without_workers_keeps_its_pods_when_it_gets_one(run: Run, tmp_path: Path, workers: str) -> None:
    assert run("new", "mine", *arguments("bare-metal", workers=workers))[0] == 0
    text = (tmp_path / "mine/Pulumi.mine.yaml").read_text()
    assert ("allowSchedulingOnControlPlanes: true" in text) is (workers == "none")


def test_all_missing_values_are_reported_together(run: Run, tmp_path: Path) -> None:
    code, _, err = run("new", "mine", "--platform", "proxmox", "--set", "controlplanes=10.0.0.111")
    assert code == 1
    assert err.splitlines() == [
        "error: these values are missing or invalid:",
        "  --set network.vip=…: a free address in the subnet for the Kubernetes API VIP",
        "  --set platform.endpoint=…: the Proxmox VE API URL, such as https://pve.example.internal:8006",
    ]
    assert not (tmp_path / "mine").exists()


def test_invalid_stack_writes_nothing(run: Run, tmp_path: Path) -> None:
    code, _, err = run("new", "mine", *arguments("proxmox", **{"network.vip": "10.20.0.111", "nodes.memory": "1"}))
    assert code == 1
    assert "nodes.memory: 1" in err
    assert not (tmp_path / "mine").exists()


@pytest.mark.parametrize(
    ("answers", "error"),
    [
        ({"controlplanes": "fd00::11"}, "--set controlplanes=fd00::11: fd00::11 is not an IPv4 address;"),
        ({"nodes.memory": "8G"}, "--set nodes.memory=8G: 8G is not a whole number;"),
        ({"platform.kind": "bare-metal"}, "platform.kind is set to both bare-metal and proxmox; set it once"),
    ],
)
def test_invalid_answer_is_reported_with_its_key(answers: dict[str, str], error: str, run: Run) -> None:
    code, _, err = run("new", "mine", *arguments("proxmox", **answers))
    assert code == 1 and error in err


def test_low_addresses_get_valid_proxmox_vm_ids(run: Run, tmp_path: Path) -> None:
    assert run("new", "mine", *arguments("proxmox", controlplanes="10.20.0.11", workers="10.20.0.121"))[0] == 0
    cluster = yaml.safe_load((tmp_path / "mine/Pulumi.mine.yaml").read_text())["config"]["talos-stacks:cluster"]
    assert [node.get("vmId") for node in cluster["nodes"]] == [1011, None]


def test_existing_stack_is_replaced_only_with_force(run: Run, tmp_path: Path) -> None:
    assert run("new", "mine", *arguments("bare-metal"))[0] == 0
    other = arguments("bare-metal", workers="none")
    code, _, err = run("new", "mine", *other)
    assert code == 1 and "nothing was written: these files differ; overwrite them with --force" in err
    assert run("new", "mine", *other, "--force")[0] == 0
    code, _, err = run("new", "mine", "--empty")
    assert (code, err) == (
        1,
        "error: mine is already a project; nothing was written. To update it, run talos-stacks update\n",
    )


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        ("versions.talos=v1.15.0", "versions.talos: unknown key for --set; set other keys in the stack file that"),
        ("network.vip", "network.vip: expected KEY=VALUE; "),
    ],
)
def test_unknown_key_is_rejected(answer: str, message: str, run: Run) -> None:
    code, _, err = run("new", "mine", "--platform", "proxmox", "--set", answer)
    assert code == 1
    assert err.startswith(f"error: {message}") and "valid keys: controlplanes, firewall.talosApi, name," in err
    assert "platform.datastore" in err and "platform.authUrl" not in err


@pytest.mark.parametrize("platform", PLATFORMS)
def test_nameservers_can_be_set_on_every_platform(platform: str, run: Run) -> None:
    code, _, err = run("new", "mine", *arguments(platform, **{"network.nameservers": "9.9.9.9,192.0.2.53"}))
    assert (code, err) == (0, "")
    cluster = yaml.safe_load(Path("mine/Pulumi.mine.yaml").read_text())["config"][CLUSTER_KEY]
    assert cluster["network"]["nameservers"] == ["9.9.9.9", "192.0.2.53"]


def test_non_empty_folder_is_rejected(run: Run, tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/thesis.txt").write_text("")
    assert run("new", "mine", *arguments("bare-metal")) == (
        1,
        "",
        "error: mine is neither empty nor a project; choose a new folder\n",
    )


def test_interactive_user_can_correct_an_invalid_stack(tmp_path: Path) -> None:
    controller, terminal = pty.openpty()
    command = [sys.executable, "-m", "talos_stacks.cli", "new", str(tmp_path / "home")]
    # The worker has the address of the VIP. Only the VIP is asked again; if it is kept, everything is.
    first = ["baremetal", "bare-metal", "", "10.0.0.11", "10.0.0.5", "", "", "10.0.0.5", "", DISK]
    second = ["", "", "", "", "none", "", "", "", "", ""]
    with subprocess.Popen(command, cwd=ROOT, stdin=terminal, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        os.write(controller, "".join(f"{line}\n" for line in (*first, *second)).encode())
        out, err = process.communicate(timeout=60)
    assert process.returncode == 0, err.decode()
    assert "The stack is invalid:" in err.decode() and "10.0.0.5" in err.decode()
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


@pytest.mark.parametrize("platform", ["bare-metal", "proxmox"])
def test_next_steps_fit_a_terminal(platform):
    with on_terminal() as screen:
        assert main(["new", "mine", *arguments(platform)]) == 0
    assert layout_problems(screen.text) == []
    assert "  # try the cluster on simulated machines\n  talos-stacks rehearse --stack mine\n" in screen.text


def test_only_the_wrong_answer_is_asked_again(run: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    first = ["", "10.0.0.11 10.0.0.12 10.0.0.13", "", "", "", "10.0.0.5", "https://pve.example.net", "", "", "", "8"]
    keyboard = io.StringIO("".join(f"{line}\n" for line in (*first, "8192")))
    keyboard.isatty = lambda: True
    monkeypatch.setattr(sys, "stdin", keyboard)
    code, _, err = run("new", "mine", "--platform", "proxmox")
    assert code == 0, err
    assert err.count("8 is too small") == 1 and "  nodes.memory: 8 is too small" in err
    assert err.count("The memory per VM") == 2 and err.count("The number of cores") == 1


@pytest.mark.parametrize(("name", "times"), [("prod", 0), ("My Cluster", 1)])
def test_name_from_the_command_line_is_asked_for_only_if_invalid(name, times, run, monkeypatch, tmp_path):
    asked = []

    def answer(question, default):
        asked.append(question.key)
        return "prod" if question.key == "name" else default

    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(sys.modules[prompt.__module__], "read_answer", answer)
    code, _, err = run("new", "mine", *arguments("bare-metal", name=name))
    assert (code, asked.count("name")) == (0, times), err
    assert (tmp_path / "mine" / "Pulumi.prod.yaml").exists()


def test_prompt_explains_why_it_repeats(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO("\n10.20.0.11\n"))
    skipped = {"platform.kind", "name", "workers", "network.nodes"}
    assert prompt({}, skipped) == {"controlplanes": "10.20.0.11"}
    assert capsys.readouterr().err.count("  a value is required\n") == 1


@pytest.mark.parametrize(("is_pinned", "is_dangling"), [(True, False), (True, True), (False, False)])
def test_fresh_clone_gets_the_environment_only_of_the_release_that_it_pins(
    is_pinned: bool, is_dangling: bool, tmp_path: Path, run: Run
) -> None:
    assert run("new", "mine", *arguments("bare-metal"))[0] == 0
    project = tmp_path / "mine"
    shutil.rmtree(project / ".venv")
    if is_dangling:
        (project / ".venv").symlink_to(tmp_path / "uninstalled")
    if not is_pinned:
        lock = project / "talos-stacks.json"
        lock.write_text(json.dumps(json.loads(lock.read_text()) | {"version": "0.0.1"}))
    assert selected_stack(Options(project=project)).name == "mine"
    assert (project / ".venv/bin/python").exists() == is_pinned


def _written(tmp_path: Path) -> dict[str, Any]:
    return yaml.safe_load((tmp_path / "mine/Pulumi.mine.yaml").read_text())["config"]["talos-stacks:cluster"]


def test_openstack_stack_gets_a_resolver_and_says_what_up_must_reach(run: Run, tmp_path: Path) -> None:
    _, out, _ = run("new", "mine", *arguments("openstack"))
    assert _written(tmp_path)["network"]["nameservers"] == ["1.1.1.1", "8.8.8.8"]
    assert "10.20.0.0/24.\nIf this one cannot: from outside the cloud, set platform.talosApi.open" in out


def test_openstack_user_outside_the_cloud_gets_restricted_port_forwards(
    run: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    common = ["", "10.20.0.11", "", "", "", "10.20.0.5", "https://cloud.example.net:5000/v3", "", ID, ""]
    typed = [*common, "9.9.9.9", "", ID, GATEWAY, "198.51.100.7 192.0.2.0/24"]
    keyboard = io.StringIO("".join(f"{line}\n" for line in typed))
    keyboard.isatty = lambda: True
    monkeypatch.setattr(sys, "stdin", keyboard)
    code, out, err = run("new", "mine", "--platform", "openstack")
    assert code == 0 and "Where `talos-stacks up` will run" in err and "If this one cannot" not in out
    cluster = _written(tmp_path)
    assert cluster["network"]["nameservers"] == ["9.9.9.9"]
    assert cluster["platform"]["gateway"] == {"address": GATEWAY} and cluster["platform"]["talosApi"] == {"open": True}
    assert (
        cluster["firewall"]["talosApi"] == cluster["firewall"]["kubernetesApi"] == ["198.51.100.7/32", "192.0.2.0/24"]
    )


def test_openstack_user_inside_the_cloud_gets_the_existing_network(run: Run, tmp_path: Path) -> None:
    existing = {"platform.network.id": ID, "platform.network.subnet": ID}
    code, _, err = run("new", "mine", *arguments("openstack", **existing))
    assert code == 0 and "--set platform.externalNetwork does not apply" in err
    assert _written(tmp_path)["platform"]["network"] == {"id": ID, "subnet": ID}


def test_floating_ip_needs_the_addresses_that_may_use_it(run: Run) -> None:
    code, _, err = run("new", "mine", *arguments("openstack", **{"platform.gateway.address": GATEWAY}))
    assert code == 1 and "--set firewall.talosApi=…: the public addresses" in err


def test_invalid_value_is_asked_again_before_the_next_question(run, monkeypatch):
    urls = ["pve.example.net:8006", "", "https://pve.example.net:8006"]
    typed = ["My Cluster", "mine", "10.0.0.11", "", "10.0.0.0", "10.0.0.0/24", "", "10.0.0.5", *urls, "", "", "", ""]
    keyboard = io.StringIO("".join(f"{line}\n" for line in typed))
    keyboard.isatty = lambda: True
    monkeypatch.setattr(sys, "stdin", keyboard)
    code, out, err = run("new", "mine", "--platform", "proxmox")
    assert code == 0 and "The stack is invalid" not in err
    assert err.partition("The Proxmox node")[0].count("is not an https:// URL") == 1
    assert "[pve.example.net:8006]" not in err and "[My Cluster]" not in err
    assert "is not a valid name" in err and "has no prefix length" in err
    assert "can reach the nodes in 10.0.0.0/24.\nIf this one cannot: set up a route or VPN to the nodes' network" in out


@pytest.mark.parametrize("rest", ["#v1:0:18", "?console=kvm#v1"])
def test_url_from_a_browser_is_rejected_with_the_part_to_remove(rest):
    answers = {"platform.kind": "proxmox", "platform.endpoint": f"https://pve.example.net:8006/{rest}"}
    assert f"remove the {rest[0]} and all that follows it" in value_error(answers, "platform.endpoint")
