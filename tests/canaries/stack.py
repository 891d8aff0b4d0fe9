"""A stack of one node, for which the program runs against Pulumi's mocks and the commands against a fake backend."""

import asyncio
import io
import json
import os
import re
import shutil
from contextlib import ExitStack, redirect_stderr, redirect_stdout
from dataclasses import dataclass, field
from functools import partial
from unittest.mock import patch

import pulumi
import yaml
from google.protobuf.json_format import MessageToDict
from pulumi.runtime import mocks, settings
from talos_stacks.components.inputs import project_folder
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.cli.commands import diff, preview
from talos_stacks.cli.main import main
from talos_stacks.cli.output.html_report import Page, grouped, html
from talos_stacks.core import run_log
from talos_stacks.core.secrets import masking
from talos_stacks.engine import backend, stack_state
from talos_stacks.engine.cluster import running_configs
from talos_stacks.engine.planning import changes
from talos_stacks.engine.preview import PulumiPreview, _parse_step
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.simulator.fake_providers.values import UNKNOWN, decode
from talos_stacks.state import StateIndex, is_secret
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.report import report_file
from tests.checkout import ROOT
from tests.components.mocked import RecordingMonitor, run_program, standard_program, state_entry

NODE = "cp-1"
ENCRYPTED = "(encrypted)"


@dataclass
class Update:
    """One run of the program."""

    state: dict = field(default_factory=dict)
    """The decrypted resources by URN."""
    public: dict = field(default_factory=dict)
    """What Pulumi does not encrypt of each resource, in its state and in a saved plan."""
    logs: list = field(default_factory=list)
    error: str = ""
    report: object = None
    log_file: str = ""

    def log(self, request):
        if request.severity:  # not the SDK's debug messages, which the program turns off
            self.logs.append(request.message)

    @property
    def outputs(self):
        return {
            "the unencrypted state": json.dumps(self.public, indent=1, sort_keys=True),
            "the program's log": "\n".join(sorted(self.logs)),
            "the program's error": self.error,
            "the log file": "\n".join(sorted(re.sub(r"(?m)^\S+Z ", "", self.log_file).splitlines())),
            # The digest of the config changes with any secret. Only the command that runs the program gets it.
            "the program's report": re.sub(r"config=\w{64}", "config", repr(self.report)),
        }


class StateMonitor(RecordingMonitor):
    """Stores what the program registers in an ``Update``."""

    def __init__(self, update, mocks):
        super().__init__(mocks)
        self.update = update

    def RegisterResource(self, request):  # noqa: N802 - the gRPC method name
        response = super().RegisterResource(request)
        new = self.update.state[response.urn] = state_entry(request, response)
        new |= {"inputs": _known(request.object), "outputs": _known(response.object)}
        self.update.public[response.urn] = {"inputs": unencrypted(request.object)}
        return response

    def RegisterResourceOutputs(self, request):  # noqa: N802 - the gRPC method name
        if request.urn in self.update.state:
            self.update.state[request.urn]["outputs"] = _known(request.outputs)
            self.update.public[request.urn]["outputs"] = unencrypted(request.outputs)
        return super().RegisterResourceOutputs(request)


class Stack:
    """The project in the current directory."""

    def __init__(self, folder, versions):
        self.folder = folder
        self.cluster = {
            "name": "own",
            "versions": dict(versions),
            "secrets": {"generate": True},
            "network": {"nodes": "192.0.2.0/24", "gateway": "192.0.2.1", "interface": "eth0"},
            "platform": {"kind": "bare-metal"},
            "nodes": [{"name": NODE, "role": "controlplane", "address": "192.0.2.11", "installDisk": {"serial": "S1"}}],
        }
        shutil.copy(ROOT / "Pulumi.yaml", folder)
        shutil.copytree(ROOT / "provider", folder / "provider")
        (folder / "talos-stacks.json").write_text("{}")

    def write(self, fields, waived=()):
        """Give the stack the patches of these fields. Like a pull request, it may waive any check."""
        shutil.rmtree(self.folder / "patches", ignore_errors=True)
        (self.folder / "patches/controlplane").mkdir(parents=True)
        for item in fields:
            (self.folder / item.file).write_text(item.patch)
        self.cluster["waivers"] = [{"check": check, "reason": "a test"} for check in sorted(waived)]
        secrets = {f"talos-stacks:{name}": {"secure": "v1:AAAA"} for name in ("unused", *(f.secret for f in fields))}
        config = {"talos-stacks:cluster": self.cluster, **secrets}
        (self.folder / "Pulumi.own.yaml").write_text(yaml.safe_dump({"config": config}))

    def run_program(self, secrets, previous=None):
        """Preview the program, with the hooks that report changes."""
        update, old = Update(), previous.state if previous else {}
        masking._registry = masking._Registry()  # as in a new process

        class Monitor(StateMonitor):
            def RegisterResource(self, request):  # noqa: N802 - the gRPC method name
                response = super().RegisterResource(request)
                urn, new = response.urn, update.state[response.urn]
                is_update = urn in old and old[urn]["inputs"] != new["inputs"]
                for name in request.hooks.before_update if is_update else ():
                    if name.startswith("report "):
                        self.hooks.call(name, new, old[urn])
                return response

        errors, log = set(), self.folder / "program.log"
        log.write_text("")
        with (
            run_log.recording(log),
            report_file() as file,
            patch.dict(os.environ, file.environment),
            patch.object(project_folder, "PROJECT", self.folder),
            patch.object(StateReader, "resources", list(old.values())),
            patch.object(mocks.MockEngine, "Log", update.log),
        ):
            try:
                run_program(
                    lambda: run_to_the_end(standard_program, errors),
                    config={"talos-stacks:cluster": self.cluster},
                    secrets={f"talos-stacks:{name}": value for name, value in secrets.items()},
                    stack="own",
                    preview=True,
                    engine=partial(Monitor, update),
                )
            except pulumi.RunError as error:
                errors.add(str(error))
            # Pulumi registers resources and calls their hooks in several threads, so nothing may keep their order.
            file.path.write_text("".join(sorted(file.path.read_text().splitlines(keepends=True))))
            update.report = file.read(has_failed=True)
        update.log_file = log.read_text()
        assert "the preview of own begins" in update.log_file
        update.state, update.error = dict(sorted(update.state.items())), "\n".join(sorted(errors))
        return update

    def run_commands(self, secrets, previous, update):
        """Return the output of `preview` and `diff` for an update, in each format."""
        masking._registry = masking._Registry()
        resources = list(previous.state.values()) if previous else []
        applied = DeployedState.of(StateIndex(resources)).configurations
        errors = (update.error,) if update.error else ()
        digest = PulumiPreview(
            tuple(_steps(previous or Update(), update)), (), errors, tuple(sorted(update.logs)), update.report
        )
        replacements = (
            (backend, "decrypted_resources", lambda _: resources),
            (stack_state, "pulumi_executable", lambda: self.folder / "no-pulumi"),
            (PulumiStack, "deployment", lambda _: {"resources": resources}),
            (backend, "secret_config", lambda _: secrets),
            (changes, "preview_update", lambda *_: digest),
            (
                running_configs,
                "fetch_configs",
                lambda nodes, _: [running_configs.RunningConfig(node, applied[node.name]) for node in nodes],
            ),
            (preview, "preview_stack", _once(preview.preview_stack)),
            (diff, "compare_running", _once(diff.compare_running)),
        )
        commands = [f"preview --refresh --output {output}" for output in ("text", "markdown", "json")]
        commands += ["diff", "diff --output json"] if previous else []
        with ExitStack() as patches:
            for replacement in replacements:
                patches.enter_context(patch.object(*replacement))
            outputs = {command: run(*command.split()) for command in commands}
        if previous and not errors:
            nodes = json.loads(outputs["diff --output json"])["nodes"]
            outputs["the HTML report"] = html(Page("", True, "", {"name": "own"}, changes=grouped(nodes)))
        return outputs


async def run_to_the_end(program, errors):
    """Run a program until all its calls and outputs have ended, and add the message of each failed task to ``errors``.

    Pulumi's SDK stops at the first error that it notices, and the remaining tasks are then canceled. Timing would
    decide which error that is, and which of the unaffected resources and log messages arrive before it.
    """
    try:
        await program()
    finally:
        await asyncio.sleep(0)  # A call is tracked only once its task has started.
        while pending := [task for task in _tracked_tasks() if not task.done()]:
            await asyncio.wait(pending)
        for task in _tracked_tasks():
            try:
                await task
            except pulumi.RunError as error:
                errors.add(str(error))


def _tracked_tasks():
    """Return the SDK's calls, and its outputs that are pending or have failed."""
    with settings.SETTINGS.lock:
        return [*settings.SETTINGS.rpc_manager.rpcs, *settings.SETTINGS.outputs]


def run(*arguments):
    """Return all that a command prints."""
    output = io.StringIO()
    with redirect_stdout(output), redirect_stderr(output):
        main([*arguments, "--stack", "own"])
    assert "internal error" not in output.getvalue(), output.getvalue()
    return output.getvalue()


def _once(function):
    """Compute a command's result for its first format only."""
    results = []

    def first_result(*arguments, **keywords):
        if not results:
            results.append(function(*arguments, **keywords))
        return results[0]

    return first_result


def _steps(previous, update):
    for urn, new in sorted(update.state.items()):
        old = previous.state.get(urn)
        if old is None:
            yield _parse_step({"urn": urn, "op": "create", "newState": update.public[urn]})
        elif reasons := [name for name, value in new["inputs"].items() if old["inputs"].get(name) != value]:
            states = {"oldState": previous.public[urn], "newState": update.public[urn]}
            yield _parse_step({"urn": urn, "op": "update", "diffReasons": sorted(reasons), **states})


def _known(values):
    """Decode the values that a preview knows."""
    return {name: value for name, value in decode(values).items() if value is not UNKNOWN}


def unencrypted(message):
    """Return a message for Pulumi as it can be read without the stack's key."""
    return _without_secrets(MessageToDict(message))


def _without_secrets(value):
    if is_secret(value):
        return ENCRYPTED
    if isinstance(value, dict):
        return {key: _without_secrets(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_without_secrets(item) for item in value]
    return int(value) if isinstance(value, float) else value
