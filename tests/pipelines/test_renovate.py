"""Renovate's configuration: read by Renovate, and what it finds in our own files."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.checkout import ROOT
from tests.pipelines.npm import or_skip, renovate_validator

CONFIG: dict[str, Any] = json.loads((ROOT / "renovate.json").read_text())
FILES = [
    Path(name) for name in subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, text=True).stdout.split()
]


@pytest.mark.parametrize(
    ("more", "code", "said"),
    [({}, 0, "Config validated successfully"), ({"misspelt": True}, 1, "Invalid configuration option: misspelt")],
)
def test_renovates_validator_takes_it_and_would_find_a_mistake(
    more: dict[str, Any], code: int, said: str, tmp_path: Path
) -> None:
    (tmp_path / "renovate.json").write_text(json.dumps(CONFIG | more))
    command = [str(or_skip(renovate_validator)), "--strict", "--no-global", "renovate.json"]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert ended.returncode == code and said in ended.stdout, ended.stdout + ended.stderr


def followed(manager: dict[str, Any]) -> set[tuple[str, str]]:
    """What a manager of Renovate finds here: the names of packages with the versions that are there."""
    (pattern,) = (pattern.strip("/") for pattern in manager["managerFilePatterns"])
    (expression,) = manager["matchStrings"]
    texts = [(ROOT / path).read_text() for path in FILES if re.search(pattern, path.as_posix())]
    found = [match.groupdict() for text in texts for match in re.finditer(expression.replace("(?<", "(?P<"), text)]
    return {(each.get("depName") or manager["depNameTemplate"], each["currentValue"]) for each in found}


@pytest.mark.parametrize(
    ("name", "version"),
    [
        ("siderolabs/talos", r"v1\.13\.\d+"),
        ("kubernetes/kubernetes", r"v1\.3\d\.\d+"),
        ("alex1989hu/kubelet-serving-cert-approver", r"v0\.\d+\.\d+"),
        ("kubernetes-sigs/metrics-server", r"v0\.\d+\.\d+"),
    ],
)
def test_renovate_follows_what_stack_files_pin(name: str, version: str) -> None:
    found = {each for manager in CONFIG["customManagers"] for each in followed(manager) if each[0] == name}
    assert found and all(re.fullmatch(version, each[1]) for each in found)


def test_renovate_follows_the_program_in_projects_made_from_a_release() -> None:
    (manager,) = (each for each in CONFIG["customManagers"] if "autoReplaceStringTemplate" in each)
    wheel = "talos-stacks @ https://github.com/us/talos-stacks/releases/download/v{0}/talos_stacks-{0}-py3-none-any.whl"
    found = re.fullmatch(manager["matchStrings"][0].replace("(?<", "(?P<"), f"{wheel.format('0.1.0')}#sha256=12ab")
    assert found and found.groupdict() == {"depName": "us/talos-stacks", "currentValue": "0.1.0"}
    replaced = manager["autoReplaceStringTemplate"].replace("{{{depName}}}", found["depName"])
    assert replaced.replace("{{{newValue}}}", "0.2.0") == wheel.format("0.2.0")


def test_renovate_takes_one_minor_version_after_the_other_and_talos_first() -> None:
    assert CONFIG["separateMultipleMinor"] is True
    (first,) = (rule for rule in CONFIG["packageRules"] if rule.get("prPriority", 0) > 0)
    assert first["matchDepNames"] == ["siderolabs/talos"]
