"""Run the checks of `talos-stacks check` on an imported stack, in a scratch project before anything is written."""

import json
import shutil
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from talos_stacks.core import limits
from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack_file import read
from talos_stacks.engine.workspace.projectfile import FILE as PROJECT_FILE
from talos_stacks.engine.workspace.stack_check import check_stack
from talos_stacks.findings import Finding, secret_placeholder
from talos_stacks.machineconfig.checks.waivers import KEY_IN_GIT
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.sources.secrets import SourceSecrets
from talos_stacks.migration.talos import ImportedCluster
from talos_stacks.project import PROJECT
from talos_stacks.project.write_files import write_all
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY


def stack_secrets(imported: ImportedCluster) -> dict[str, str]:
    """Return all secrets that the stack file gets, by name."""
    return {MACHINE_SECRETS_KEY: write_secrets_yaml(imported.bundle), **imported.secrets}


def check_before_writing(stack: str, imported: ImportedCluster, project: Path, source: SourceSecrets) -> list[Finding]:
    """Return the warnings of `check` that the import lacks. Raises CliError if `check` would reject the stack.

    The values that the user must fill in have their placeholders, so that they do not hide other findings.
    """
    secrets = stack_secrets(imported)
    files = dict(imported.files)
    files[f"Pulumi.{stack}.yaml"] += _config_lines(secrets)
    with TemporaryDirectory(prefix="talos-stacks-") as name:
        scratch = Path(name)
        Sources(project / "patches").copy_to(scratch / "patches")
        for path in (project / PROJECT_FILE, *project.glob("*.py")):  # a program may read the project's config
            shutil.copyfile(path, scratch / path.name)
        write_all(files, scratch, force=True)
        file = read(stack, scratch)
        if imported.blanks:
            file = replace(file, config={**file.config, "cluster": imported.filled_cluster})
        placeholders = {name: secret_placeholder(name) for name in secrets}  # as `read` shows an encrypted value
        result = check_stack(replace(file, config={**file.config, **placeholders}))
    if result.findings:
        lines = ["nothing was written: `talos-stacks check` would reject the stack", *map(str, result.findings)]
        raise CliError("\n".join([*lines, *_advice_on_size(secrets, source)]))
    known = {warning.message for warning in imported.warnings}
    return [warning for warning in result.warnings if warning.message not in known]


def check_kept_stack_file(stack: str, project: Path) -> None:
    """Raise CliError if `check` rejects a stack whose file existed before, and may have config from that time."""
    result = check_stack(read(stack, project), without_secrets=True, is_known=lambda item: item.check == KEY_IN_GIT)
    if findings := result.findings:
        hint = f"`talos-stacks check --stack {stack}` also names the keys that are no longer used; remove them"
        raise CliError("\n".join(["the files were written, but the stack is not valid", *map(str, findings), hint]))


def _config_lines(secrets: Mapping[str, str]) -> str:
    """Return config keys that are as long as the secrets, which must not be written to the scratch project."""
    return "".join(f"  {PROJECT}:{name}: {'x' * len(json.dumps(value))}\n" for name, value in secrets.items())


def _advice_on_size(secrets: Mapping[str, str], source: SourceSecrets) -> list[str]:
    """Say how to change the source if the secrets take most of the room, because there is no stack to correct yet."""
    if sum(map(len, secrets.values())) < limits.CONFIG_BYTES // 2:
        return []
    name = max(secrets, key=lambda key: len(secrets[key]))
    if origin := source.name_of(secrets[name]):
        return [
            f"{name} is encrypted as a whole, because the source encrypts it; pass --plaintext '{origin}' to make it"
            " a file, in which only what looks like a secret is encrypted"
        ]
    return [
        f"if {name} is no secret, pass --plaintext {name}; otherwise remove {name} or other secrets from the machine"
        " configs with the tool that manages them, and import again"
    ]
