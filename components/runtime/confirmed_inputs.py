"""Bind an update to its preview. Both runs digest what they have read, and the update stops at a difference.

The digests cover the values in the program's memory, so it does not matter when a file was changed or changed back.
Without the variables of ``talos-stacks up``, nothing is reported or compared.
"""

import hashlib
import json
import os
from collections.abc import Mapping
from pathlib import Path

import pulumi
from pulumi.runtime.config import CONFIG, get_config_env

from talos_stacks.machineconfig import Plan
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state.report import ProgramReport, is_report_requested, send
from talos_stacks.topology.stackfile import PARTS, StackFileContents

from .registry import current_program


def bind_input(name: str, value: object) -> None:
    """Report an input in a preview. In the update, raise ``pulumi.RunError`` unless the input is still the same.

    ``name`` is the subject of that error, such as ``a patch``.
    """
    confirmed = current_program().instructions.confirmed_inputs
    if not is_report_requested() and not confirmed:
        return
    digest = hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()
    line = f"{name}={digest}"
    current_program().inputs.add(line)
    send(ProgramReport(inputs=[line]))
    previewed = [other for other in confirmed if other.startswith(f"{name}=")]
    if previewed and line not in previewed:  # a preview does not run the code that waits for an unknown output
        raise pulumi.RunError(
            f"{pulumi.get_stack()} has changed since this preview: {name} differs, so nothing was applied;"
            " run this command again to see the new plan"
        )


def bind_program(file: StackFileContents | None) -> None:
    """Bind the config that Pulumi has passed to the program, and the program's own Python files."""
    config = {**get_config_env(), **CONFIG.get()}
    if file is None or "environment" in file.top:  # Pulumi ESC may issue new credentials for each run
        config = {key: value for key, value in config.items() if key.rpartition(":")[2] in PARTS}
    bind_input("the stack's config", config)
    bind_input("the program", {path.name: _read_if_file(path) for path in Path.cwd().glob("[!.]*.py")})


def bind_plan(topology: Mapping[str, object], plan: Plan, source: SecretsSource | None) -> None:
    """Bind a cluster's settings with their shared files, its rendered patches and manifests, and imported secrets."""
    bind_input("a setting of the cluster", topology)
    bind_input("a patch or a manifest", _digest_patches(plan))
    if source:  # the provider may import the file itself
        bind_input("the source in secrets.importFrom", [sorted(source.ca_certificates), _read_if_file(source.path)])


def bind_rendering(topology: Mapping[str, object], plan: Plan) -> None:
    """Bind the inputs of machine configs that a program renders without a ``Cluster``."""
    bind_input(f"a setting or a patch of {plan.topology.name}", [topology, _digest_patches(plan)])


def _digest_patches(plan: Plan) -> list[tuple[str, str, str]]:
    """Return the node, source and digest of each rendered patch, which contains the files that it includes."""
    digests: dict[str, str] = {}  # nodes share most texts, and a manifest can be large
    rows = []
    for node, patches in (*plan.patches.items(), ("", plan.withheld)):
        for patch in patches:
            if patch.text not in digests:
                digests[patch.text] = hashlib.sha256(patch.text.encode(errors="replace")).hexdigest()
            rows.append((node, patch.source, digests[patch.text]))
    return rows


def _read_if_file(path: Path) -> bytes | None:
    return path.read_bytes() if os.access(path, os.R_OK) and path.is_file() else None
