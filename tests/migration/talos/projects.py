"""Write the talhelper and topf projects of talhelper.yaml and topf.yaml, and put their tools on PATH."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.machineconfig.stacks import write
from tests.migration.talos import fake_topf
from tests.migration.talos.clusters import bundle
from tests.migration.talos.programs import talhelper
from tools.programs import find_program

PROJECTS = {
    tool: yaml.safe_load(Path(__file__).with_name(f"{tool}.yaml").read_text()) for tool in ("talhelper", "topf")
}
FIRST = "addresses_by_dhcp"
_RENDER = {
    "talhelper": ("genconfig", "--no-gitignore", "--offline-mode", "--out-dir"),
    "topf": ("--topfconfig=topf.yaml", "--nodes-filter=.*", "render", "--output"),
}


@dataclass(frozen=True)
class Project:
    """A project on disk. ``arguments`` import it."""

    tool: str
    folder: Path
    arguments: list[str]

    def render(self) -> dict[str, str]:
        """Return the machine configs that the tool writes, by file name."""
        out = self.folder.with_name("configs")
        out.mkdir()
        subprocess.run([self.tool, *_RENDER[self.tool], out], cwd=self.folder, capture_output=True, check=True)
        return {str(file.relative_to(out)): file.read_text() for file in sorted(out.rglob("*.yaml"))}


def write_project(tool: str, project: dict[str, Any], root: Path, monkeypatch: pytest.MonkeyPatch) -> Project:
    """Write a project, in the format that topf.yaml describes, below ``root``."""
    folder, programs, first = root / "source", root / "programs", PROJECTS[tool][FIRST]
    programs.mkdir()
    for name, value in {"PATH": f"{programs}:{os.environ['PATH']}", **project.get("environment", {})}.items():
        monkeypatch.setenv(name, value)
    cluster, nodes, files = (first[key] | project.get(key, {}) for key in ("cluster", "nodes", "files"))
    cluster["nodes"] = [_without_nulls(first["nodes"].get(name, {}) | node) for name, node in nodes.items()]
    config = "topf.yaml" if tool == "topf" else "talconfig.yaml"
    files[config] = yaml.safe_dump(_without_nulls(cluster), sort_keys=False)
    write(folder, {name: text or write_secrets_yaml(bundle()) for name, text in _without_nulls(files).items()})
    for name in project.get("executables", ()):
        (folder / name).chmod(0o755)
    for name, target in project.get("symlinks", {}).items():
        (folder / name).symlink_to(folder / target)
    if tool == "topf":
        fake_topf.install(folder, programs)
    else:
        (programs / tool).symlink_to(talhelper())
    if "encrypted" in project:
        encrypt(project["encrypted"], folder, programs, monkeypatch)
    source = folder if tool == "topf" else folder / config
    return Project(tool, folder, ["import", tool, str(source), *project.get("options", ())])


def addresses_in(project: dict[str, Any]) -> dict[str, str]:
    """Return the address of each node that the import must find, by name."""
    return _without_nulls({"cp-1": "10.1.0.11", "worker-1": "10.1.0.21"} | project.get("addresses", {}))


def _without_nulls(values: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value is not None}


def encrypt(files: dict[str, str], folder: Path, programs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Encrypt the keys that match each file's pattern, with the real sops and a new age key."""
    sops, keygen, key = find_program("sops"), find_program("age-keygen"), programs / "age.key"
    if not (sops and keygen):
        pytest.skip("sops and age are not on PATH")
    (programs / "sops").symlink_to(sops)
    subprocess.run([keygen, "-o", key], capture_output=True, check=True)
    recipient = subprocess.run([keygen, "-y", key], capture_output=True, text=True, check=True).stdout.strip()
    monkeypatch.setenv("SOPS_AGE_KEY_FILE", str(key))
    for file, keys in files.items():
        command = [sops, "--encrypt", "--in-place", "--age", recipient, "--encrypted-regex", keys, file]
        subprocess.run(command, cwd=folder, capture_output=True, check=True)
