"""The files of a project, and its first stack file."""

import importlib.metadata
import json
import re
import shutil
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.cli import schema
from talos_stacks.cli.write_files import put
from talos_stacks.migration import yaml_writer as writing
from talos_stacks.migration.yaml_writer import Noted
from talos_stacks.project import DATA

_PROJECT = Path(__file__).parent / "project"
_OF_ONE_STACK = re.compile(r"patches/(node|zone)/|patches/.*-takeover-")
"""Patches for the machines of the checkout's own stacks."""
_MANUAL = ("commands", "importing", "installing", "kubeadm", "lab", "manifests", "operations", "recipes", "scaleway")
"""What of docs/ is about using the program."""
RUN = ("provider/pulumi-resource-talos-lifecycle", "pipelines/run")
"""The files of a project that are programs."""
_NOTES = {
    "talos": "what runs; an upgrade is this line",
    "contract": "the Talos minor version the cluster was created with; it stays",
}


def project_files() -> dict[str, str]:
    """Return the files of a project by their paths in it."""
    own = {path.name.replace("gitignore", ".gitignore"): path.read_text(encoding="utf-8") for path in _own()}
    alone = ("stacks.mk", "renovate.json", RUN[0], *(f"docs/{name}.md" for name in _MANUAL))
    same = [*alone, *_below("pipelines"), *_below("patches")]
    return {
        **own,
        "requirements.txt": _requirements(),
        str(schema.FILE): schema.text(),
        **{name: (DATA / name).read_text(encoding="utf-8") for name in same if not _OF_ONE_STACK.match(name)},
    }


def _below(folder: str) -> list[str]:
    return [path.relative_to(DATA).as_posix() for path in sorted((DATA / folder).rglob("*")) if path.is_file()]


def _own() -> list[Path]:
    return sorted(path for path in _PROJECT.iterdir() if path.is_file())


def _requirements() -> str:
    """The program, and all it needs as it was tested; the hashes are those of one registry's files."""
    locked = (DATA / "requirements.txt").read_text(encoding="utf-8")
    pinned = re.findall(r"^([a-z0-9][^\s\\]*==\S+(?: ; [^\\\n]+?)?)(?: \\)?$", locked, re.M)
    return "\n".join([*_program(importlib.metadata.distribution("talos-stacks")), *pinned]) + "\n"


def _program(installed: importlib.metadata.Distribution) -> Iterator[str]:
    """Name the program by where it was installed from, which installers write down (PEP 610)."""
    origin = json.loads(installed.read_text("direct_url.json") or "{}")
    url = origin.get("url", "")
    if not url:
        yield f"talos-stacks=={installed.version}"
        return
    if url.startswith("file:"):
        yield "# Only this machine has it. For others, and for pipelines, write the URL of a release's wheel here."
    if "vcs_info" in origin:
        url = f"{origin['vcs_info']['vcs']}+{url}@{origin['vcs_info']['commit_id']}"
    digest = origin.get("archive_info", {}).get("hashes", {}).get("sha256")
    yield f"talos-stacks @ {url}{f'#sha256={digest}' if digest else ''}"


def write_project(folder: Path) -> None:
    """Write the files of a project into a new folder."""
    put(project_files(), folder, force=False)
    shutil.copy(DATA / "docs/rehearsal.png", folder / "docs")
    for program in RUN:
        (folder / program).chmod(0o755)


def stack_file(cluster: Mapping[str, Any]) -> str:
    """Return the text of a stack file."""
    versions = {
        key: Noted(value, (_NOTES[key],)) if key in _NOTES else value for key, value in cluster["versions"].items()
    }
    about = f"`make rehearse STACK={cluster['name']}` brings it up on simulated machines, without touching anything."
    return writing.stack_file([about], {**cluster, "versions": versions})


def link_environment(folder: Path) -> None:
    """Let a project use the environment that this program is installed in, unless it has one."""
    environment = folder / ".venv"
    if sys.prefix != sys.base_prefix and not environment.exists() and not environment.is_symlink():
        environment.symlink_to(sys.prefix)
