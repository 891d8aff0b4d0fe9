"""Collect the files of a support archive. A part that fails is noted, and stops no other part."""

import asyncio
import json
import platform
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import Any

from talos_stacks.core.run_log import log_folder
from talos_stacks.core.secrets.formats import REDACTED
from talos_stacks.core.secrets.masking import add_secrets
from talos_stacks.core.secrets.public import is_public_text
from talos_stacks.core.trees import map_strings, walk
from talos_stacks.engine import backend, stack_file
from talos_stacks.engine.cluster.context import run_async
from talos_stacks.engine.errors import describe_error
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.stack_state import with_program_topology
from talos_stacks.engine.status.evaluate import Status
from talos_stacks.engine.status.reader import StatusReader, status_reader
from talos_stacks.engine.support.nodes import read_nodes
from talos_stacks.engine.support.scrubbing import public_text
from talos_stacks.engine.support.settings import public_settings
from talos_stacks.engine.tools import PULUMI, find_tool, format_version, version_of
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.project import PROJECT, StackRef
from talos_stacks.project.lock import read_lock
from talos_stacks.project.release import installed_release
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology.introspection import key_tree
from talos_stacks.topology.loader import cluster_keys
from talos_stacks.topology.platforms.scaleway.foundation import Foundation
from talos_stacks.topology.stackfile import PARTS

_LOGS_PER_COMMAND = 3
_LIBRARIES = ("pulumi", "pulumiverse-talos", "grpclib", "cryptography")


@dataclass(frozen=True)
class SupportReport:
    """The files by name, and a message for each part that is missing. Neither has a secret."""

    files: dict[str, str]
    missing: list[str]


@dataclass
class _Collected:
    """What was read so far, still with secrets. A later node can reveal that an earlier text has one."""

    versions: str = ""
    stack: StackFile | None = field(default=None, repr=False)
    status: Status | None = field(default=None, repr=False)
    logs: dict[str, str] = field(default_factory=dict, repr=False)
    names: set[str] = field(default_factory=set)
    """The names of the stack, its nodes and their schematics, which stay even if they look random."""
    missing: list[str] = field(default_factory=list, repr=False)

    @contextmanager
    def part(self, name: str) -> Iterator[None]:
        """Note any error of the block. A bug in one part is a reason for this report, and must not prevent it."""
        try:
            yield
        except Exception as error:
            self.missing.append(f"{name}: {describe_error(error)}")

    def public(self) -> SupportReport:
        show = partial(public_text, names=self.names)
        files = {name: show(text) for name, text in self.logs.items()} | {"versions.txt": self.versions}
        if self.stack:
            files[self.stack.path.name] = dump([_public_config(self.stack)])
        if self.status:
            status = json.loads(json.dumps(asdict(self.status), default=str))
            files["status.json"] = json.dumps(map_strings(show, status), indent=2) + "\n"
        missing = [show(message) for message in self.missing]
        files["missing.txt"] = "".join(f"{message}\n" for message in missing or ["nothing"])
        return SupportReport(files, missing)


def collect(stack: StackRef, talosconfig: Path | None) -> SupportReport:
    """Read all that can be read. A talosconfig takes the place of the credentials in the state."""
    collected = _Collected(names={stack.name})
    with collected.part("some versions"):
        for line in _versions(stack):
            collected.versions += f"{line}\n"
    with collected.part("the logs of the last runs"):
        for path in _last_logs(stack):
            collected.logs[f"runs/{path.name}"] = path.read_text(encoding="utf-8", errors="replace")
    with collected.part("the stack file, the status and the nodes"):
        _read_stack(collected, stack_file.read(stack.name, stack.folder), talosconfig)
    return collected.public()


def _last_logs(stack: StackRef) -> list[Path]:
    """Return the newest logs of each command, so that scheduled snapshots do not displace that of a failed `up`."""
    by_command: dict[str, list[Path]] = {}
    for path in sorted(log_folder(stack.folder, stack.name).glob("*Z*.log*")):
        by_command.setdefault(path.name.partition("Z")[2], []).append(path)
    return [path for paths in by_command.values() for path in paths[-_LOGS_PER_COMMAND:]]


def _versions(stack: StackRef) -> Iterator[str]:
    yield f"talos-stacks {installed_release()}"
    yield f"Python {platform.python_version()} on {platform.platform()}"
    pulumi = find_tool(PULUMI)
    found = version_of(PULUMI, pulumi) if pulumi else None
    yield f"Pulumi {format_version(found) if found else 'is not installed'}"
    yield from (f"Python package {name} {version(name)}" for name in _LIBRARIES)
    if lock := read_lock(stack.folder):
        yield f"project of talos-stacks {lock.version}"


def _read_stack(collected: _Collected, stack: StackFile, talosconfig: Path | None) -> None:
    collected.stack = stack
    for key in stack.config.keys() - PARTS.keys():  # Someone may have stored a secret unencrypted.
        texts = (text for _, text in walk(stack.config[key]) if isinstance(text, str))
        add_secrets(text for text in texts if not is_public_text(key, text))
    resources: backend.Resources | None = None
    with collected.part("what needs the state" if talosconfig else "the status and the nodes"):
        if talosconfig:  # which also works without the state, so a slow backend must not hold it up
            found = backend.decrypted_resources_if_available(stack)
        else:
            ask_for_passphrase(stack.name, stack.folder)
            found = backend.decrypted_resources(stack)
        if stack.may_have_secrets and (found or not talosconfig):
            add_secrets(backend.secret_config(stack).values())
        resources = found
    if resources is None and talosconfig is None:
        collected.missing[-1] += "\nto include them without the state, pass an os:admin talosconfig with --talosconfig"
        return
    entries = resources or ()
    with collected.part("the status and the nodes"):
        stack = replace(with_program_topology(stack, lambda _: entries), exported=entries)
        collected.stack = stack
        with status_reader(stack, talosconfig or (lambda: entries)) as reader:
            run_async(lambda: _read_cluster(collected, reader))


def _public_config(stack: StackFile) -> dict[str, Any]:
    """Return the cluster and the foundation, with what they inherit, and only the names of the other keys.

    That leaves out the comments, the ciphertexts, the salt, and a secret that someone has stored unencrypted.
    """
    config = {}
    for key, value in json.loads(json.dumps(stack.config, default=str)).items():
        keys = cluster_keys(value) if key == "cluster" else key_tree(Foundation)
        config[key if ":" in key else f"{PROJECT}:{key}"] = public_settings(value, keys) if key in PARTS else REDACTED
    return {"config": config}


async def _read_cluster(collected: _Collected, reader: StatusReader) -> None:
    context, topology = reader.context, reader.desired.topology
    collected.names |= {topology.name, *(node.name for node in topology.nodes)}

    async def read_status() -> None:
        with collected.part("the status"):
            collected.status, _ = await reader.read()
            collected.names |= {row["schematic"] for row in collected.status.nodes if row["schematic"]}

    async def read_logs() -> None:
        with collected.part("the nodes"):
            state = context.state or DeployedState()
            nodes = await read_nodes(state.node_addresses(topology), context.credentials, state.configurations)
            for name, logs in nodes.items():
                collected.logs |= {f"nodes/{name}/{file}": text for file, text in logs.files.items()}
                collected.missing += logs.missing

    await asyncio.gather(read_status(), read_logs())
