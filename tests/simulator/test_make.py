"""The make targets validate their arguments before doing anything."""

import os
import re
import subprocess
import time

import pytest

from tests.checkout import ROOT

STACK_LIST = "available stacks: " + " ".join(sorted(path.name.split(".")[1] for path in ROOT.glob("Pulumi.*.yaml")))


def make(*arguments: str) -> "subprocess.CompletedProcess[str]":
    environment = {name: value for name, value in os.environ.items() if name not in {"STACK", "MAKEFLAGS", "MAKELEVEL"}}
    return subprocess.run(["make", *arguments], cwd=ROOT, env=environment, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("target", ["preview", "up", "recover"])
def test_real_stack_targets_require_an_existing_stack(target: str) -> None:
    for arguments, message in [
        ((target,), f"STACK is not set; run: make {target} STACK=NAME; {STACK_LIST}"),
        ((target, "STACK=nosuch"), f"there is no stack nosuch (Pulumi.nosuch.yaml); {STACK_LIST}"),
        ((target, "STACK=lab prod"), f"there is no stack lab prod (Pulumi.lab prod.yaml); {STACK_LIST}"),
        ((target, "homelab"), f"STACK is not set; run: make {target} STACK=homelab; {STACK_LIST}"),
    ]:
        result = make(*arguments)
        assert result.returncode != 0
        assert result.stderr.splitlines()[0] == message
        assert result.stdout == ""
    commands = make("--dry-run", target, "STACK=homelab").stdout
    assert f'talos-stacks {"pulumi preview" if target == "preview" else target} --stack "homelab"' in commands
    assert "talos-stacks-lab" not in commands, "targets for real stacks do not use the lab"


@pytest.mark.parametrize(
    ("variable", "flag"),
    [
        ("PULUMI_SKIP_CONFIRMATIONS=true", " --yes"),
        ("PULUMI_OPTION_YES=1", " --yes"),
        ("PULUMI_SKIP_CONFIRMATIONS=0", ""),
    ],
)
def test_make_up_is_confirmed_by_pulumis_variables(variable: str, flag: str) -> None:
    assert f'talos-stacks up --stack "homelab"{flag}\n' in make("--dry-run", "up", "STACK=homelab", variable).stdout


def test_force_accepts_only_yes() -> None:
    result = make("recover", "STACK=homelab", "FORCE=no")
    assert result.returncode != 0 and result.stderr.startswith("FORCE must be yes or unset\n")


def test_make_lab_rejects_another_stack_and_rehearse_accepts_it() -> None:
    result = make("lab", "STACK=homelab")
    assert result.returncode != 0
    assert result.stderr.startswith("make lab is for the stack lab; for this one: make rehearse STACK=homelab\n")
    assert "lab up lab\n" in make("--dry-run", "lab").stdout
    assert 'lab up "homelab"\n' in make("--dry-run", "rehearse", "STACK=homelab").stdout
    assert 'lab up "homelab" --verbose\n' in make("--dry-run", "rehearse", "STACK=homelab", "VERBOSE=yes").stdout
    restore = make("--dry-run", "rehearse", "STACK=homelab", "SNAPSHOT=it.db.age", "IDENTITY=key").stdout
    assert 'lab restore "homelab" "it.db.age" --identity "key"\n' in restore


@pytest.mark.parametrize("target", ["lab", "rehearse", "lab-shell", "lab-status", "lab-down"])
def test_stack_passed_as_a_target_is_rejected(target: str) -> None:
    result = make(target, "homelab")
    assert result.returncode != 0 and result.stdout == ""
    assert result.stderr.startswith(f"pass the stack as a variable: make {target} STACK=homelab\n")


def test_make_lab_ends_with_its_total_time() -> None:
    result = make("lab", "--assume-old=runtime", "LAB=echo", f"STARTED={int(time.time()) - 600}")
    assert re.fullmatch(r"up lab\n==> make lab took 10 min \d+ s in all\n", result.stdout)


def test_stack_name_is_quoted() -> None:
    assert 'lab down "My Stack"\n' in make("--dry-run", "lab-down", "STACK=My Stack").stdout


@pytest.mark.parametrize(
    ("targets", "other_locks"),
    [
        ("lab lab-shell lab-status lab-down", []),
        ("test", ["requirements-dev.txt"]),
        ("test-integration", ["requirements-dev.txt", "requirements-proto.txt"]),
    ],
)
def test_targets_install_only_the_packages_that_they_need(targets, other_locks):
    commands = make("--dry-run", "--always-make", *targets.split()).stdout
    first, *others = re.findall(r"pip install .*--require-hashes (.*)", commands)
    assert first == "--only-binary :all: -r requirements.txt -r requirements-build.txt"
    assert others == [f"-r {lock}" for lock in other_locks]


def test_locks_agree_so_that_targets_can_run_in_any_order():
    pins = {file.name: set(re.findall(r"^\S+==\S+", file.read_text(), re.M)) for file in ROOT.glob("requirements*.txt")}
    outside_development = set().union(*pins.values()) - pins["requirements-dev.txt"]
    assert [pin.partition("==")[0] for pin in outside_development] == ["grpcio-tools"]
