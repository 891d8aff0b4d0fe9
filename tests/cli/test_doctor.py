"""`talos-stacks doctor`: each problem is reported with its fix."""

import json
import os
import sys
import venv
from email.utils import formatdate
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest

from talos_stacks.engine.doctor.backend import check_backend
from talos_stacks.engine.doctor.machine import (
    check_factory_and_clock,
    check_namespaces,
    check_nodes,
    check_plugins,
    check_proxy,
    check_pulumi,
    check_tools,
    check_virtualenv,
)
from talos_stacks.engine.doctor.results import CheckTarget
from talos_stacks.engine.tools import PULUMI
from talos_stacks.engine.tools import plugins as provider_plugins
from talos_stacks.engine.tools.shims import write_script
from talos_stacks.findings import Severity
from talos_stacks.project import LOCK_FILE
from talos_stacks.topology import load
from tests.cli.support import Run
from tests.compatibility.pins import assert_pinned_keys
from tests.e2e.support.small import small_cluster
from tests.engine.scripts import script
from tests.network import mock_http

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def offline(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Log out of Pulumi, and make the Image Factory unreachable."""

    def fail(*_: object, **__: object) -> None:
        raise OSError("no route")

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", fail)
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("PULUMI_BACKEND_URL", raising=False)


def diagnose(run: Run, *arguments: str) -> dict[str, Any]:
    code, out, _ = run("doctor", "--output", "json", *arguments)
    assert code == 2
    return {item["name"]: item for item in json.loads(out)}


def test_failed_checks_include_a_hint(checkout: Path, run: Run) -> None:
    (checkout / "Pulumi.other.yaml").touch()
    (checkout / "talos-stacks.json").write_text('{"version": "0.0.1"}')
    results = diagnose(run)
    assert (results["stack file"]["state"], results["stack file"]["hint"]) == (
        "notice",
        "name one with --stack: lab, other",
    )
    assert_pinned_keys("doctor", list(results.values()))
    assert results["engine"]["state"] == "good"
    assert results["backend"]["state"] == "bad" and "login s3://BUCKET`" in results["backend"]["hint"]
    assert results["program"] == {
        "name": "program",
        "state": "bad",
        "message": f"{checkout} has no .venv, which Pulumi runs the program in",
        "hint": "talos-stacks update",
    }
    assert results["image factory"]["message"] == "cannot reach https://factory.talos.dev: no route"


def test_local_state_of_a_lab_needs_no_other_backend(checkout, tmp_path, monkeypatch):
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv("LAB_STACK", "lab")
    (backend,) = check_backend(CheckTarget(checkout, None, None))
    assert (backend.severity, backend.hint) == (Severity.PASSED, "")


def test_missing_stack_is_reported_once(
    checkout: Path, run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "state").mkdir()
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}/state")
    monkeypatch.setattr("talos_stacks.engine.doctor.machine.is_reachable", lambda _: True)
    results = diagnose(run)  # the only stack needs no --stack
    assert results["backend"]["state"] == "notice" and "is local to this machine" in results["backend"]["message"]
    assert results["stack"]["state"] == "bad" and results["stack"]["hint"].endswith(" stack init lab")
    assert "secrets" not in results and results["machines"]["message"] == "all 5 are reachable"


@pytest.mark.parametrize(("code", "severity"), [(0, Severity.PASSED), (1, Severity.WARNING)])
def test_denied_namespaces_are_a_notice(
    code: int, severity: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_script(tmp_path / "unshare", ["/bin/sh", "-c", f"exit {code}"])
    monkeypatch.setenv("PATH", str(tmp_path))
    assert [result.severity for result in check_namespaces(CheckTarget(tmp_path, None, None))] == [severity]


def test_plugin_is_found_on_path_or_in_the_cache_or_reported_missing(
    checkout: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_path = tmp_path / "bin/pulumi-resource-talos"
    older, matching = (
        tmp_path / f"home/plugins/resource-openstack-v{number}/pulumi-resource-openstack"
        for number in ("1.0.0", provider_plugins.package_version("openstack"))
    )
    for file in (on_path, older):
        file.parent.mkdir(parents=True)
        file.touch(mode=0o755)
    monkeypatch.setenv("PATH", str(on_path.parent))
    subject = CheckTarget(checkout, None, load(small_cluster("openstack")))
    talos, openstack = check_plugins(subject)
    assert (talos.severity, talos.message) == (Severity.PASSED, str(on_path))
    assert openstack.severity == Severity.WARNING
    assert "5.5.3 is not installed; the first run downloads it" in openstack.message
    assert "the offline bundle" in openstack.hint
    matching.parent.mkdir()
    older.rename(matching)
    assert [(item.check, item.message) for item in check_plugins(subject)][1:] == [("plugin openstack", str(matching))]


@pytest.mark.parametrize(("off", "severity"), [(0, Severity.PASSED), (-400, Severity.ERROR), (400, Severity.ERROR)])
def test_clock_skew_is_detected(off: int, severity: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    headers = {"Date": formatdate(1_800_000_000 + off, usegmt=True)}
    mock_http(monkeypatch, lambda _: httpx.Response(405, headers=headers))
    monkeypatch.setattr("time.time", lambda: 1_800_000_000.0)
    _, result = check_factory_and_clock(CheckTarget(tmp_path, None, None))
    assert (result.check, result.severity) == ("clock", severity)


@pytest.mark.parametrize(
    "source", ["==99.0", " @ https://git.example.net/v99.0/talos_stacks-99.0-py3-none-any.whl#sha256=1"]
)
def test_version_other_than_the_pinned_one_is_reported(source: str, tmp_path: Path) -> None:
    (tmp_path / ".venv").symlink_to(sys.prefix)
    (tmp_path / "requirements.txt").write_text(f"talos-stacks{source}\n")
    (result,) = check_virtualenv(CheckTarget(tmp_path, None, None))
    assert result.severity == Severity.ERROR and "requirements.txt pins 99.0" in result.message


@pytest.mark.parametrize("lock", [None, "{}"])
@pytest.mark.parametrize(
    ("options", "severity"), [("{toolchain: poetry}", Severity.PASSED), ("{virtualenv: env}", Severity.ERROR)]
)
def test_program_of_the_users_own_gets_no_advice_to_update(lock, options, severity, tmp_path):
    (tmp_path / "Pulumi.yaml").write_text(f"runtime: {{name: python, options: {options}}}")
    if lock:
        (tmp_path / "talos-stacks.json").write_text(lock)
    (result,) = check_virtualenv(CheckTarget(tmp_path, None, None))
    assert result.severity == severity and "update" not in result.hint


def test_environment_of_uv_needs_no_pip(tmp_path):
    (tmp_path / "Pulumi.yaml").write_text("runtime: {name: python, options: {toolchain: uv, virtualenv: .venv}}")
    venv.create(tmp_path / ".venv", symlinks=True)
    assert [result.severity for result in check_virtualenv(CheckTarget(tmp_path, None, None))] == [Severity.PASSED]


def test_virtualenv_without_pip_is_reported(tmp_path):
    (tmp_path / "Pulumi.yaml").write_text("runtime: {name: python, options: {virtualenv: .venv}}")
    venv.create(tmp_path / ".venv", symlinks=True)
    pip, _ = check_virtualenv(CheckTarget(tmp_path, None, None))
    assert (pip.check, pip.severity) == ("pip", Severity.ERROR) and "-m ensurepip" in pip.hint


@pytest.mark.parametrize(
    ("version", "severity"),
    [("3.274.1", Severity.PASSED), (PULUMI.version, Severity.PASSED), ("3.1000.0", Severity.WARNING)],
)
def test_pulumi_that_is_newer_than_any_tested_one_is_reported(version, severity, tmp_path, monkeypatch):
    script(tmp_path / "pulumi", f"echo v{version}")
    monkeypatch.setenv("PATH", str(tmp_path))
    (result,) = check_pulumi(CheckTarget(tmp_path, None, None))
    assert result.severity == severity and f"pulumi {version}" in result.message
    assert (f"is newer than {PULUMI.version}" in result.message) is (severity == Severity.WARNING)


def test_pulumi_on_path_without_state_migrations_is_reported(tmp_path, monkeypatch):
    for name, version in (("bin/pulumi", "3.259.0"), ("other", "3.274.1")):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"#!/bin/sh\necho v{version}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr("talos_stacks.engine.doctor.machine.find_tool", lambda _: tmp_path / "other")
    used, on_path = check_pulumi(CheckTarget(tmp_path, None, None))
    assert (used.severity, on_path.severity) == (Severity.PASSED, Severity.WARNING)
    assert "is pulumi 3.259.0" in on_path.message


@pytest.mark.parametrize(
    ("variables", "states"),
    [
        ({}, []),
        ({"HTTPS_PROXY": "proxy:3128"}, []),
        ({"https_proxy": "proxy:3128", "no_proxy": "*"}, [Severity.WARNING]),
        ({"http_proxy": "proxy:3128", "NO_PROXY": "127.0.0.1"}, [Severity.WARNING]),
        ({"http_proxy": "proxy:3128", "no_proxy": "localhost, 127.0.0.1"}, []),
    ],
)
def test_proxy_for_pulumi_is_reported(variables, states, tmp_path, monkeypatch):
    monkeypatch.setattr(os, "environ", variables)
    assert [
        result.severity for result in check_proxy(CheckTarget(tmp_path, None, load(small_cluster("proxmox"))))
    ] == states


@pytest.mark.parametrize("system", ["Darwin", "Linux"])
def test_ca_bundle_gets_a_notice_where_the_providers_ignore_it(checkout, run, system, tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.core.macos_hints.platform", SimpleNamespace(system=lambda: system))
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "bundle.pem"))
    (checkout / "Pulumi.other.yaml").touch()
    hint = diagnose(run).get("CAs", {}).get("hint", "")
    assert ("keychain" in hint) is (system == "Darwin")


def test_unreachable_machines_on_macos_have_the_permission_in_their_hint(tmp_path, monkeypatch):
    monkeypatch.setattr("platform.system", lambda: "Darwin")
    monkeypatch.setattr("talos_stacks.engine.doctor.machine.is_reachable", lambda _: False)
    (result,) = check_nodes(CheckTarget(tmp_path, None, load(small_cluster("bare-metal"))))
    assert result.severity == Severity.ERROR and "Local Network" in result.hint


def test_older_python_in_the_project_is_named_before_a_lab_starts(checkout, run):
    (checkout / ".venv/bin").mkdir(parents=True)
    (checkout / ".venv/bin/python").touch()
    (checkout / ".venv/pyvenv.cfg").write_text("version = 3.14.8\n")
    (checkout / LOCK_FILE).write_text('{"format": 2, "version": "0.13.0"}')
    (finding,) = check_virtualenv(CheckTarget(checkout, None, None))
    assert finding.severity is Severity.ERROR and "has Python 3.14" in finding.message
    code, _, err = run("rehearse", "--stack", "lab")
    assert code == 1 and "has 3.14; run `talos-stacks update`" in err


@pytest.mark.parametrize(("older_by", "is_reported"), [(2, True), (0, False), (-1, False)])
def test_talosctl_that_is_older_than_the_nodes_is_reported(tmp_path, monkeypatch, older_by, is_reported):
    topology = load(small_cluster("bare-metal"))
    talos = topology.versions.talos
    script(tmp_path / "bin/talosctl", f"echo Talos v1.{talos.minor - older_by}.0")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    results = [result for result in check_tools(CheckTarget(tmp_path, None, topology)) if result.check == "talosctl"]
    assert [(it.severity, it.hint) for it in results] == [(Severity.WARNING, f"install talosctl {talos}")] * is_reported
