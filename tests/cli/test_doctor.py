"""`doctor`: what a run would lack, each with what to do; a cluster in the lab has nothing to complain of."""

import json
import os
import sys
import urllib.request
import venv
from email.message import Message
from email.utils import formatdate
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from talos_stacks.cli import plugins as known
from talos_stacks.cli.doctor.machine import engine, environment, plugins
from talos_stacks.cli.doctor.network import clock
from talos_stacks.cli.doctor.proxy import proxy
from talos_stacks.cli.doctor.results import Subject
from talos_stacks.topology import load
from tests.cli.conftest import Run
from tests.e2e.support.small import small


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nobody is logged in, and the Image Factory is out of reach."""

    def nobody(*_: object, **__: object) -> None:
        raise OSError("no way there")

    monkeypatch.setattr(urllib.request, "urlopen", nobody)
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("PULUMI_BACKEND_URL", raising=False)


def looked(run: Run, *arguments: str) -> dict[str, Any]:
    code, out, _ = run("doctor", "--output", "json", *arguments)
    assert code == 2
    return {each["what"]: each for each in json.loads(out)}


def test_each_thing_that_will_not_work_comes_with_its_cure(checkout: Path, run: Run) -> None:
    seen = looked(run)
    assert seen["engine"]["state"] == "good"
    assert seen["backend"]["state"] == "bad" and "login s3://BUCKET`" in seen["backend"]["cure"]
    assert seen["program"] == {
        "what": "program",
        "state": "bad",
        "says": f"{checkout} has no .venv, which the engine runs",
        "cure": "make setup",
    }
    assert seen["image factory"]["says"] == "https://factory.talos.dev does not answer: no way there"


def test_a_stack_that_is_not_in_the_backend_is_said_once(
    checkout: Path, run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "state").mkdir()
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}/state")
    monkeypatch.setattr("talos_stacks.cli.doctor.network._hears", lambda _: True)
    seen = looked(run, "--stack", "lab")
    assert seen["backend"]["state"] == "notice" and "on this machine alone" in seen["backend"]["says"]
    assert seen["stack"]["state"] == "bad" and seen["stack"]["cure"].endswith(" stack init lab")
    assert "secrets" not in seen and seen["machines"]["says"] == "all 5 answer"


def test_a_plugin_is_on_path_or_the_engine_has_it_or_will_fetch_it(
    checkout: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_path = tmp_path / "bin/pulumi-resource-talos"
    older, right = (
        tmp_path / f"home/plugins/resource-openstack-v{number}/pulumi-resource-openstack"
        for number in ("1.0.0", known.package_version("openstack"))
    )
    for file in (on_path, older):
        file.parent.mkdir(parents=True)
        file.touch(mode=0o755)
    monkeypatch.setenv("PATH", str(on_path.parent))
    subject = Subject(checkout, None, load(small("openstack")))
    talos, openstack = plugins(subject)
    assert (talos.state, talos.says) == ("good", str(on_path))
    assert openstack.state == "notice" and "5.5.3 is not installed: the first run fetches it" in openstack.says
    assert "`make bundle`" in openstack.cure
    right.parent.mkdir()
    older.rename(right)
    assert [(each.what, each.says) for each in plugins(subject)][1:] == [("plugin openstack", str(right))]


@pytest.mark.parametrize(("off", "state"), [(0, "good"), (-400, "bad"), (400, "bad")])
def test_the_clock_is_compared(off: int, state: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    answer = Message()
    answer["Date"] = formatdate(1_800_000_000 + off, usegmt=True)

    class Answered(SimpleNamespace):
        def __enter__(self) -> "Answered":
            return self

        def __exit__(self, *_: object) -> None:
            pass

    monkeypatch.setattr(urllib.request, "urlopen", lambda *_, **__: Answered(headers=answer))
    monkeypatch.setattr("time.time", lambda: 1_800_000_000.0)
    _, seen = clock(Subject(tmp_path, None, None))
    assert (seen.what, seen.state) == ("clock", state)


@pytest.mark.parametrize(
    "source", ["==99.0", " @ https://git.example.net/v99.0/talos_stacks-99.0-py3-none-any.whl#sha256=1"]
)
def test_another_program_than_the_project_asks_for_is_said(source: str, tmp_path: Path) -> None:
    (tmp_path / ".venv").symlink_to(sys.prefix)
    (tmp_path / "requirements.txt").write_text(f"talos-stacks{source}\n")
    (seen,) = environment(Subject(tmp_path, None, None))
    assert seen.state == "bad" and "requirements.txt asks for 99.0" in seen.says


def test_virtualenv_without_pip_is_reported(tmp_path):
    venv.create(tmp_path / ".venv", symlinks=True)
    pip, _ = environment(Subject(tmp_path, None, None))
    assert (pip.what, pip.state) == ("pip", "bad") and "-m ensurepip" in pip.cure


def test_pulumi_on_path_without_state_migrations_is_reported(tmp_path, monkeypatch):
    for name, version in (("bin/pulumi", "3.259.0"), ("other", "3.274.1")):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(f"#!/bin/sh\necho v{version}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr("talos_stacks.cli.doctor.machine.installed", lambda _: tmp_path / "other")
    used, on_path = engine(Subject(tmp_path, None, None))
    assert (used.state, on_path.state) == ("good", "notice") and "is pulumi 3.259.0" in on_path.says


@pytest.mark.parametrize(
    ("variables", "states"),
    [
        ({}, []),
        ({"HTTPS_PROXY": "proxy:3128"}, ["bad"]),
        ({"HTTPS_PROXY": "proxy:3128", "NO_PROXY": "*"}, []),
        ({"https_proxy": "proxy:3128", "no_proxy": "*"}, ["notice"]),
        ({"http_proxy": "proxy:3128", "NO_PROXY": "127.0.0.1"}, ["notice"]),
        ({"http_proxy": "proxy:3128", "no_proxy": "localhost, 127.0.0.1"}, []),
    ],
)
def test_proxy_for_the_nodes_or_for_pulumi_is_reported(variables, states, tmp_path, monkeypatch):
    monkeypatch.setattr(os, "environ", variables)
    assert [seen.state for seen in proxy(Subject(tmp_path, None, load(small("proxmox"))))] == states
