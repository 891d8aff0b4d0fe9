"""The make targets validate their arguments before doing anything."""

import os
import re
import subprocess
import time

import pytest

from tests.checkout import ROOT


def make(*arguments: str) -> subprocess.CompletedProcess[str]:
    environment = {name: value for name, value in os.environ.items() if name not in {"STACK", "MAKEFLAGS", "MAKELEVEL"}}
    return subprocess.run(["make", *arguments], cwd=ROOT, env=environment, capture_output=True, text=True, timeout=60)


def test_make_lab_rejects_another_stack() -> None:
    result = make("lab", "STACK=homelab")
    assert result.returncode != 0
    assert "is for the stack lab; for this one: .venv/bin/talos-stacks rehearse --stack homelab\n" in result.stderr
    assert "talos-stacks rehearse --stack lab\n" in make("--dry-run", "lab").stdout


@pytest.mark.parametrize("target", ["lab", "lab-shell", "lab-status", "lab-down"])
def test_stack_passed_as_a_target_is_rejected(target: str) -> None:
    result = make(target, "homelab")
    assert result.returncode != 0 and result.stdout == ""
    assert result.stderr.startswith(f"pass the stack as a variable: make {target} STACK=homelab\n")


def test_make_lab_ends_with_its_total_time() -> None:
    result = make("lab", "--assume-old=runtime", "TALOS_STACKS=echo", f"STARTED={int(time.time()) - 600}")
    assert re.fullmatch(r"rehearse --stack lab\n==> make lab took 10 min \d+ s in all\n", result.stdout)


def test_stack_name_is_quoted() -> None:
    assert 'lab down --stack "My Stack"\n' in make("--dry-run", "lab-down", "STACK=My Stack").stdout


@pytest.mark.parametrize(
    ("targets", "other_locks"),
    [
        ("lab lab-shell lab-status lab-down", []),
        ("test", ["requirements-dev.txt"]),
        ("test-integration", ["requirements-dev.txt"]),
    ],
)
def test_targets_install_only_the_packages_that_they_need(targets, other_locks):
    commands = make("--dry-run", "--always-make", *targets.split()).stdout
    first, *others = re.findall(r"pip install .*--require-hashes (.*)", commands)
    assert first == "--only-binary :all: -r requirements.txt -r requirements-build.txt"
    assert others == [f"-r {lock}" for lock in other_locks]


def test_locks_agree_so_that_targets_can_run_in_any_order():
    pins = {file.name: set(re.findall(r"^\S+==\S+", file.read_text(), re.M)) for file in ROOT.glob("requirements*.txt")}
    assert set().union(*pins.values()) == pins["requirements-dev.txt"]
