"""Run the Pulumi CLI without prompts and capture its output."""

import json
import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from talos_stacks.core.environment import StackName, qualify
from talos_stacks.core.errors import PulumiError
from talos_stacks.core.internal_variables import RELAYS_MESSAGES
from talos_stacks.core.secrets.masking import add_credentials, add_secrets
from talos_stacks.engine.flags import (
    STACK_FLAGS,
    flag_values,
    logflow_error,
    starts_plugins,
    takes_lock,
    uses_deployed_providers,
    working_folder,
)
from talos_stacks.engine.launcher import FEWER_COLLECTIONS, NO_UPDATE_CHECK, Launch, Result
from talos_stacks.engine.statefiles import SCHEME, backend_folder, can_read_locks
from talos_stacks.engine.tools import ToolError
from talos_stacks.engine.tools.plugins import prepare_downloads
from talos_stacks.engine.tools.shims import with_language_host
from talos_stacks.project import PROJECT
from talos_stacks.project.release import describe_newer_state
from talos_stacks.state import StateIndex
from talos_stacks.state.provider_environment import conflicts_with_state, has_provider_variable
from talos_stacks.state.resource import decrypted_secrets
from talos_stacks.state.update_records import stored_releases
lazy from talos_stacks.engine import state_store
lazy from talos_stacks.machinery.errors import ConfigError
lazy from talos_stacks.machinery.yaml.entries import parse_entries

WITHOUT_CHECKPOINTS: Mapping[str, str] = {"PULUMI_SKIP_CHECKPOINTS": "true"}
"""The environment for a preview, in which Pulumi otherwise serializes and discards the whole state after each change.

Never use it for an update of a real stack, which then could not resume.
"""

_CLOUD_WITHOUT_URL = "Pulumi Cloud"
"""Pulumi reports the console's URL, which it cannot derive for every self-hosted installation."""
NO_STACK = re.compile("no stack (named|selected)", re.I)

_WITHOUT_LANGUAGE_HOST = ("stack", "config", "whoami", "cancel")
"""Commands that never start one. The fallback is a file in the project, which reading a stack must not create."""


def pulumi_environment(
    executable: Path, arguments: Sequence[str], folder: Path | None = None, base: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Install the plugins for ``pulumi ARGUMENTS``, and return its whole environment. Raises PulumiError.

    ``base`` takes the place of this process's environment.
    """
    command = arguments[0] if arguments else ""
    variables = {**NO_UPDATE_CHECK, **(base or os.environ)}
    try:
        variables |= prepare_downloads(executable, arguments, project_folder(working_folder(arguments, folder)))
    except ToolError as error:
        raise PulumiError(str(error)) from None
    if command == "preview":
        variables.update(WITHOUT_CHECKPOINTS)
    if command in _WITHOUT_LANGUAGE_HOST:
        return {**FEWER_COLLECTIONS, **variables}
    return with_language_host(variables, executable)


def prepare_launch(
    executable: Path, arguments: Sequence[str], folder: Path | None = None, base: Mapping[str, str] | None = None
) -> Launch:
    """Return a run of ``pulumi ARGUMENTS`` that has not started. Raises PulumiError."""

    def unlock(pid: int) -> None:
        PulumiStack.selected_by(executable, arguments, folder).remove_lock_of(pid)

    environment = pulumi_environment(executable, arguments, folder, base)
    return Launch([str(executable), *arguments], environment, folder, unlock if takes_lock(arguments) else None)


def run_pulumi(
    executable: Path,
    *arguments: str,
    folder: Path | None = None,
    stdin: str = "",
    environment: Mapping[str, str] | None = None,
    timeout: float | None = None,
) -> Result:
    """Run ``pulumi ARGUMENTS``, whatever its exit code. Raises PulumiError, OSError and subprocess.TimeoutExpired."""
    variables = {**(environment or os.environ), RELAYS_MESSAGES: "yes"}
    launch = prepare_launch(executable, [*arguments, "--non-interactive", "--color", "never"], folder, variables)
    result = launch.capture(stdin, timeout)
    if "--show-secrets" in arguments and not result.returncode:
        with suppress(ValueError):  # the caller reports output that is not JSON
            _add_decrypted(parse_json(result.stdout))
    return result


def _add_decrypted(output: Mapping[str, Any]) -> None:
    """Mask the secrets in an exported state or a config from now on.

    A state also encrypts public values that only derive from a secret, so only its credentials count.
    """
    add_credentials(list(decrypted_secrets(output.get("deployment"))))
    entries = (entry for entry in output.values() if isinstance(entry, dict))
    add_secrets(str(entry.get("value", "")) for entry in entries if entry.get("secret"))


def combined_output(result: Result) -> str:
    """Return a command's stdout and stderr. Never show this for a command that ran with ``--show-secrets``."""
    return "\n".join(part.strip() for part in (result.stdout, result.stderr) if part.strip())


def parse_json(output: str) -> dict[str, Any]:
    """Return the first JSON object in Pulumi's output, which may also contain warnings. Raises ValueError."""
    parsed: dict[str, Any] = json.JSONDecoder().raw_decode(output, output.index("{"))[0]
    return parsed


def is_cloud(url: str) -> bool:
    """Return whether the result of ``PulumiStack.backend_url`` is that of Pulumi Cloud."""
    return url.startswith("http") or url == _CLOUD_WITHOUT_URL


def project_name(folder: Path | None) -> str:
    """Return the name in the nearest Pulumi.yaml at or above a folder. A user's own program can have any name."""
    return _top_level_value(project_folder(folder) / "Pulumi.yaml", "name") or PROJECT


def project_folder(folder: Path | None) -> Path:
    """Return the nearest folder with a Pulumi.yaml at or above a folder, or else that folder."""
    start = (folder or Path()).absolute()
    return next((parent for parent in (start, *start.parents) if (parent / "Pulumi.yaml").is_file()), start)


def stack_setting(stack: str, folder: Path | None, key: str) -> str:
    """Return a top-level value of a stack's file, or "" if it has none. The name may include an organization."""
    return _top_level_value(project_folder(folder) / f"Pulumi.{stack.rpartition('/')[2]}.yaml", key)


def _top_level_value(file: Path, key: str) -> str:
    """Return a value without spaces from a YAML file, or "" if the file or the key is missing."""
    text = file.read_text("utf-8-sig", "replace") if file.is_file() else ""
    if value := re.search(rf"^{key}:(?:\s* )?[\"']?(\w[^\s\"'#,]*)[\"']?(?!\S)", text, re.MULTILINE):
        return value[1]
    if key not in text:
        return ""
    try:
        return next((entry.text for root in parse_entries(text) if (entry := root.get(key))), "")
    except ConfigError:  # Pulumi reports it
        return ""


@dataclass(frozen=True)
class PulumiStack:
    """One stack, accessed through the Pulumi CLI. ``folder`` defaults to the current directory."""

    executable: Path
    name: str
    folder: Path | None = None

    @classmethod
    def selected_by(cls, executable: Path, arguments: Sequence[str], folder: Path | None = None) -> PulumiStack:
        """Return the stack that ``pulumi ARGUMENTS`` will use."""
        named = flag_values(arguments, *STACK_FLAGS)
        name = named[-1] if named else os.environ.get("PULUMI_STACK")
        name = name or run_pulumi(executable, "stack", "--show-name", folder=folder).stdout.strip()
        return cls(executable, name, folder)

    @property
    def short_name(self) -> str:
        """The name without an organization and a project."""
        return self.name.rpartition("/")[2]

    def setting(self, key: str) -> str:
        """Return a top-level value of the stack file, or "" if it has none."""
        return stack_setting(self.name, self.folder, key)

    def creation_options(self) -> list[str]:
        """Return the options for creating the stack. Without them, Pulumi deletes the stack file's encrypted key."""
        provider = self.setting("secretsprovider")
        return ["--secrets-provider", provider] if provider else []

    def run(
        self,
        *arguments: str,
        stdin: str = "",
        environment: Mapping[str, str] | None = None,
        timeout: float | None = None,
    ) -> Result:
        """Run ``pulumi ARGUMENTS`` on this stack, whatever its exit code. Raises PulumiError if it must not start."""
        self.require_safe_start(arguments, environment or os.environ)
        return run_pulumi(
            self.executable,
            *(*arguments, "--stack", qualify(self.name)),
            folder=self.folder,
            stdin=stdin,
            environment=environment,
            timeout=timeout,
        )

    def require_safe_start(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        """Raise PulumiError if the plugins of ``pulumi ARGUMENTS`` would log secrets, or send one to another server.

        The program rejects the same variables, but a refresh runs before it, and a destruction runs without it.
        """
        if starts_plugins(arguments) and (reason := logflow_error(arguments, environment)):
            raise PulumiError(reason)
        if not uses_deployed_providers(arguments, environment) or not has_provider_variable(environment):
            return
        if names := conflicts_with_state(StateIndex.of_deployment(self.deployment()), environment):
            raise PulumiError(
                f"nothing was changed: the environment conflicts with the provider in the state of {self.name}, which"
                f" only the stack file may configure; run `unset {' '.join(names)}`"
            )

    def deployment(self) -> dict[str, Any]:
        """Return the state, with its secrets encrypted. Raises PulumiError."""
        return parse_json(self._run_checked("stack", "export")).get("deployment") or {}

    def reject_newer_state(self, deployment: Mapping[str, Any] | None = None) -> None:
        """Raise PulumiError if a newer release has written the state. ``deployment`` saves its export.

        A state that is missing or unreadable names no release. The caller reports or repairs it.
        """
        if deployment is None:
            try:
                deployment = self.deployment()
            except PulumiError, ValueError:
                return
        if problem := describe_newer_state(self.name, stored_releases(StateIndex.of_deployment(deployment))):
            raise PulumiError(f"nothing was changed: {problem}")

    def config(self, *options: str) -> dict[str, Any]:
        """Return the config, or nothing if it cannot be read. The option ``--show-secrets`` decrypts it."""
        result = self.run("config", "--json", *options)
        return {} if result.returncode else parse_json(result.stdout)

    def backend_url(self) -> str:
        """Return the URL of the state backend, or "" if the user is not logged in. A directory is absolute."""
        result = run_pulumi(self.executable, "whoami", "--json", folder=self.folder)
        if result.returncode:
            return ""
        return self._absolute(str(parse_json(result.stdout).get("url") or _CLOUD_WITHOUT_URL))

    def backend_url_of_environment(self) -> str:
        """Return the URL in ``PULUMI_BACKEND_URL``, or "". Unlike ``backend_url``, this starts no Pulumi.

        The variable overrides the project and the login (``GetCurrentCloudURLWithSource`` in pkg/workspace/creds.go).
        """
        return self._absolute(os.environ.get("PULUMI_BACKEND_URL", ""))

    def _absolute(self, url: str) -> str:
        return f"{SCHEME}{backend_folder(url, self.folder)}" if url.startswith(SCHEME) else url

    def reject_other_organization(self) -> None:
        """Raise PulumiError if the stack is missing, but another organization of Pulumi Cloud has one of its name."""
        if not is_cloud(self.backend_url()) or not self.is_missing():
            return
        result = run_pulumi(self.executable, "stack", "ls", "--json", "--fully-qualify-stack-names", folder=self.folder)
        name = qualify(self.name)
        if result.returncode:
            raise PulumiError(
                f"stack {name} does not exist, and other organizations cannot be searched: {combined_output(result)}"
            )
        listed = [StackName.parse(entry["name"]) for entry in json.loads(result.stdout)]
        owners = sorted(other.organization for other in listed if other.stack == self.short_name)
        if not owners:
            return
        where = "" if "/" in name else " in your default organization"
        choices = " or ".join(f"--stack {owner}/{self.short_name}" for owner in owners)
        raise PulumiError(
            f"stack {name} does not exist{where}, but in {' and '.join(owners)}; use {choices}, or set"
            f" PULUMI_DEFAULT_ORGANIZATION={owners[0]}, which --all follows too. Only for a different cluster,"
            f" or to rebuild its lost state, create the stack with `talos-stacks pulumi stack init {name}`"
        )

    def is_missing(self) -> bool:
        return bool(NO_STACK.search(self.run("stack", "--show-name").stderr))

    def create(self) -> None:
        """Create the stack with the secrets provider of its stack file. Raises PulumiError."""
        self.reject_other_organization()
        self._run_checked("stack", "init", *self.creation_options())

    def import_state(self, deployment: dict[str, Any]) -> None:
        """Replace the state. Raises PulumiError."""
        self._run_checked("stack", "import", "--force", stdin=json.dumps({"version": 3, "deployment": deployment}))

    def unlock(self) -> None:
        """Remove all of the stack's locks. Raises PulumiError."""
        self._run_checked("cancel", "--yes")

    def remove_lock_of(self, pid: int) -> None:
        """Remove the lock of a child process that has exited, if the backend's files can be written."""
        url = self.backend_url()
        if can_read_locks(url):
            with suppress(PulumiError):  # The next command reports the lock.
                state_store.remove_lock_of(url, project_name(self.folder), self.short_name, pid)

    def _run_checked(self, *arguments: str, stdin: str = "") -> str:
        result = self.run(*arguments, stdin=stdin)
        if result.returncode:
            raise PulumiError(combined_output(result))
        return result.stdout
