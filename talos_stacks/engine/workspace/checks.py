"""The checks that need only a project's files: those of one stack, of all stacks together, and of the workflows."""

import json
import re
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import combinations
from pathlib import Path
from typing import Any

from talos_stacks.core import limits
from talos_stacks.core.errors import CliError
from talos_stacks.engine.declaration import with_declared_cluster
from talos_stacks.engine.passphrase import empty_passphrase, given_passphrase
from talos_stacks.engine.stack_file import IN_PROGRAM, StackFile, read
from talos_stacks.engine.workspace.foundations import check_cluster_foundation, foundation_findings
from talos_stacks.engine.workspace.stack_order import check_stack_order
from talos_stacks.findings import NOTHING, Finding, FindingsError, Location, nearest, secret_placeholder
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks import split_findings
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.layers import (
    check_copied_nodes,
    check_folder_names,
    check_stack_folders,
    layer_folders,
    patch_files_in,
)
from talos_stacks.machineconfig.model import project_path
from talos_stacks.migration.exposed_secrets import KeysInGit, plaintext_secrets
from talos_stacks.migration.restricted_secrets import program_credentials
from talos_stacks.migration.validation import find_conflicts, validate_stack
from talos_stacks.project import PROJECT, stack_names
from talos_stacks.project.own_code import reads_config_key
from talos_stacks.topology import Topology, TopologyError, load, stackfile
from talos_stacks.topology.claims import duplicate_claims
from talos_stacks.topology.platforms import PLATFORMS, platform_secrets
from talos_stacks.topology.platforms.scaleway.foundation import SECRETS
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY, RECOVERED_SECRETS_KEY, SNAPSHOT_IDENTITY_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY
from talos_stacks.topology.stackfile import KEYS, PARTS, StackFileError, project_file_errors
from talos_stacks.topology.stackfile.syntax import is_encrypted
lazy from talos_stacks.lifecycle.hooks import command as hook_command

_TARGETS_NODES = re.compile(
    r"\.data\b|\b(?:node|cluster)\.(?:name|zone|image|address)\s*(?:[=!]=|\.|\b(?:not\s+)?in\b)"
)
"""Matches a template that reads user data or compares a name. Other templates are empty when an option is unset."""
_LISTED_VALUES = 3
_ENCRYPTION_OVERHEAD = 64
"""More than the bytes that encryption adds to a value, so that a secret's size is never overestimated."""
_UNUSED = "is not used"
_UNCHECKED_APPLY = re.compile(r"^[^#]*\bpipelines/run +apply\b")


@dataclass(frozen=True)
class StackResult:
    """The result of checking one stack. ``plan`` is None if the stack file is invalid or has no cluster."""

    name: str
    findings: tuple[Finding, ...]
    plan: Plan | None = None
    warnings: tuple[Finding, ...] = ()
    has_cluster: bool = True


def check_revision(name: str, folder: Path, project: Path, *, files_only: bool) -> StackResult:
    """Check a stack in ``folder``, which has the files of a Git revision of the project."""
    if name in stackfile.names(folder):
        with suppress(FindingsError):  # such a stack was not deployed
            return check_stack(with_declared_cluster(read(name, folder), project, files_only=files_only))
    return StackResult(name, ())


def check_stack(
    file: StackFile,
    *,
    without_secrets: bool = False,
    is_known: Callable[[Finding], bool] = lambda _: False,
    keys: KeysInGit | None = None,
) -> StackResult:
    """Run all checks of one stack, and print nothing. Raises StackFileError.

    ``is_known`` says whether the deployed cluster has a finding that blocks only if it is new. With ``keys``,
    several stacks share one search of the repository.
    """
    keys = keys or KeysInGit(file.folder)
    findings, foundation_warnings = foundation_findings(file)
    if not file.has_cluster and "foundation" not in file.config:
        raise StackFileError(file.path.name, None, f"has no key {stackfile.CLUSTER} to check", IN_PROGRAM)
    if not file.has_cluster:
        new, remaining = split_findings(exposed_secrets(file, None, keys), is_known)
        remaining += (*key_warnings(file, None), *foundation_warnings)
        return _finish_result(file, None, remaining, (*key_errors(file, None), *findings, *new))
    secrets = dict.fromkeys((*file.config, *file.lab_keys))
    validation = validate_stack(
        file.config["cluster"],
        file.folder,
        secrets,
        stack=file.name,
        unknown=file.unknown,
        patches=file.program_patches,
    )
    plan, findings = validation.plan, (*findings, *validation.errors)
    if plan is None:
        hints = [Finding(Location(), "only the stack file was checked", IN_PROGRAM)] if file.program_hints else []
        return _finish_result(file, None, (*file.caveats, *hints), findings)
    missing = tuple(missing_secrets(file, plan))
    new, remaining = split_findings((*validation.warnings, *exposed_secrets(file, plan, keys)), is_known)
    warnings = (
        *file.caveats,
        *file.emptied,
        *remaining,
        *foundation_warnings,
        *key_warnings(file, plan),
        *_missing_hooks(file, plan),
        *(missing if without_secrets else ()),
        *(validation.secrets_source.missing if validation.secrets_source else ()),
    )
    errors = (
        *key_errors(file, plan),
        *file.unknown.certain(check_cluster_foundation(file, plan.topology)),
        *(() if file.is_declared else check_stack_order(file, plan.topology)),
        *findings,
        *new,
    )
    return _finish_result(file, plan, warnings, errors if without_secrets else (*missing, *errors))


def _missing_hooks(file: StackFile, plan: Plan) -> list[Finding]:
    """Only the project's own scripts count, because the computer that runs the update may have another PATH."""
    commands = {hook: command for hook, command in plan.topology.rollout.hooks.commands.items() if "/" in command[0]}
    if not commands:
        return []
    with hook_command.FOLDER.using(file.folder):
        return list(hook_command.find_missing(commands))


def _finish_result(
    file: StackFile, plan: Plan | None, warnings: Iterable[Finding], findings: Iterable[Finding]
) -> StackResult:
    """Add the findings about the file itself, and the line numbers of all errors."""
    too_large = tuple(check_config_size(file))
    if sys.platform == "linux":
        findings = (*too_large, *findings)
    else:  # The stack may work here, but it would fail in a pipeline.
        warnings = (*too_large, *warnings)
    ignored = project_file_errors(file.folder, file.config)
    errors = (*ignored, *file.misread_values, *_without_misread(file, findings))
    return StackResult(file.name, tuple(map(file.locate, errors)), plan, tuple(warnings), file.has_cluster)


def _without_misread(file: StackFile, findings: Iterable[Finding]) -> Iterator[Finding]:
    """Drop findings about values that Pulumi misreads, because the misreading is already reported."""
    misread = {finding.location.path for finding in file.misread_values}
    return (
        finding for finding in findings if not finding.location.is_in_stack_file or finding.location.path not in misread
    )


def shared_findings(findings_by_stack: Iterable[Iterable[Finding]]) -> tuple[Finding, ...]:
    """Return the findings about files in patches/ that several stacks report and that concern no single node."""
    count: dict[Finding, int] = {}
    for findings in findings_by_stack:
        for finding in findings:
            if finding.location.file.startswith(project_path("")) and not finding.location.nodes:
                count[finding] = count.get(finding, 0) + 1
    return tuple(finding for finding, stacks in count.items() if stacks > 1)


def orphaned_patches(plans: Mapping[str, Plan | None], root: Path) -> Iterator[Finding]:
    """Report patches for stacks that do not exist and, if all stacks are valid, for nodes and zones that none has."""
    yield from check_stack_folders(root, plans.keys())
    topologies = [plan.topology for plan in plans.values() if plan is not None]
    if len(topologies) == len(plans):
        yield from check_folder_names(root, topologies)


def cross_stack_warnings(plans: Mapping[str, Plan | None], root: Path) -> Iterator[Finding]:
    """Report warnings across stacks. Invalid stacks have no plan and are left out."""
    valid = {name: plan for name, plan in plans.items() if plan is not None}
    topologies = {name: plan.topology for name, plan in valid.items()}
    for first, second in combinations(topologies.values(), 2):
        yield from first.unknown.certain(second.unknown.certain(duplicate_claims(first, second)))
    for topology in topologies.values():
        yield from check_copied_nodes(root, topology, topologies.values())
    if len(valid) == len(plans):
        yield from _always_empty_patches(valid.values(), root)


def valid_topologies(folder: Path) -> dict[str, Topology]:
    topologies = {}
    for name in stack_names(folder):
        with suppress(CliError, StackFileError, TopologyError):
            topologies[name] = load(read(name, folder).cluster, stack=name)
    return topologies


def conflicts_with_other_stacks(stack: StackFile) -> Iterator[Finding]:
    """Report the machines and names that one stack shares with another. Invalid stacks are left out."""
    if topology := valid_topologies(stack.folder).get(stack.name):
        yield from find_conflicts(topology, stack.folder)


def _always_empty_patches(plans: Collection[Plan], root: Path) -> Iterator[Finding]:
    """Report patches that apply to some node but render empty for all. Skipped if any plan is incomplete."""
    if not all(plan.is_complete for plan in plans):
        return
    used = {patch.source for plan in plans for patches in (*plan.patches.values(), plan.withheld) for patch in patches}
    folders = {
        folder for plan in plans for node in plan.topology.nodes for folder in layer_folders(plan.topology, node)
    }
    for folder in sorted(folders):
        for path in patch_files_in(root, folder):
            source = path.relative_to(root).as_posix()
            if source not in used and _should_have_output(path):
                hint = "correct its condition, add the data to a stack file, or remove the patch"
                yield Finding(Location(project_path(source)), "is empty for every node of every stack", hint)


def _should_have_output(path: Path) -> bool:
    return path.suffix != ".j2" or _TARGETS_NODES.search(path.read_text(encoding="utf-8-sig")) is not None


def check_config_size(file: StackFile) -> Iterator[Finding]:
    """Report a configuration that is too large for Linux. Shared files do not count, because the program reads them."""
    config = stackfile.read(file.name, file.folder, merge=False).config
    values = {key if ":" in key else f"{PROJECT}:{key}": _as_passed(value) for key, value in config.items()}
    size = len(f"PULUMI_CONFIG={_to_json(values)}\0".encode(errors="replace"))
    if size > limits.CONFIG_BYTES:
        message = (
            f"the configuration has {size / 1024:.1f} KiB, but Pulumi passes it in one variable, which Linux limits to"
            f" {limits.CONFIG_BYTES >> 10} KiB"
        )
        largest = sorted(values, key=lambda key: len(values[key]), reverse=True)[:_LISTED_VALUES]
        sizes = (f"{key.removeprefix(f'{PROJECT}:')} ({len(values[key]) / 1024:.1f} KiB)" for key in largest)
        message += f"; its largest values: {', '.join(sizes)}"
        hint = (
            'move what is not secret to files in patches/manifests/, which a patch reads with include("manifests/NAME")'
        )
        yield Finding(Location(file.path.name), message, hint)


def _as_passed(value: Any) -> str:
    """Return the text that Pulumi passes for a value, or for a secret, a text that is almost as long."""
    if is_encrypted(value):
        return "x" * (len(value["secure"]) * 3 // 4 - _ENCRYPTION_OVERHEAD)
    return value if isinstance(value, str) else _to_json(value)


def _to_json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def key_errors(file: StackFile, plan: Plan | None) -> Iterator[Finding]:
    """Report misspelled config keys and top-level keys. ``plan`` is None for a stack without a cluster."""
    for key in file.unknown_keys:
        suggestion = nearest(key, KEYS)
        hint = f'did you mean "{suggestion}"?' if suggestion else "remove it"
        yield Finding.at((key,), NOTHING, "is not a valid top-level key", hint)
    for key, suggestion in _unused_keys(file, plan):
        if suggestion:
            yield Finding.at((f"{PROJECT}:{key}",), NOTHING, _UNUSED, f'did you mean "{PROJECT}:{suggestion}"?')


def missing_secrets(file: StackFile, plan: Plan) -> Iterator[Finding]:
    """Report secrets that patches use but the stack does not have.

    Platform credentials may be missing, so that a stack file can be checked before they are set.
    """
    credentials = PLATFORMS[plan.topology.platform.kind].cluster_secrets
    for name, source in sorted(plan.needed_secrets.items()):
        if name not in credentials and file.is_missing(name):
            hint = f"set it with `talos-stacks pulumi config set --secret {name} --stack {file.name}`"
            yield Finding.at((f"{PROJECT}:{name}",), NOTHING, f"is missing, but {source} uses it", hint)


def exposed_secrets(file: StackFile, plan: Plan | None, keys: KeysInGit) -> list[Finding]:
    """Report what gives a secret to the readers of the repository. Such a finding blocks only if it is new.

    Trying a passphrase takes half a second, so one that is not in the environment is left to the preview.
    """
    readable = {key: value for key, value in file.config.items() if value != secret_placeholder(key)}
    names = {*plan.needed_secrets, *program_credentials(plan.topology)} if plan else SECRETS
    found = list(plaintext_secrets(file.name, readable, names).values())
    found += empty_passphrase(file.name, file.folder) if given_passphrase() == "" else ()
    found += keys.findings if plan else ()
    return [replace(item, blocks_if_new=True) for item in found if not (plan and is_waived(plan.topology, item))]


def key_warnings(file: StackFile, plan: Plan | None) -> Iterator[Finding]:
    """Report unused keys. They may be obsolete, or set ahead of the patch that will use them."""
    for key, suggestion in _unused_keys(file, plan):
        if not suggestion:
            yield Finding.at((f"{PROJECT}:{key}",), NOTHING, _UNUSED, "remove it")


def _unused_keys(file: StackFile, plan: Plan | None) -> Iterator[tuple[str, str]]:
    """Yield each unused key, with the known key that it may be a typo of."""
    known = {*PARTS, *(SECRETS if "foundation" in file.config else ())}
    if plan:
        known |= {SNAPSHOT_IDENTITY_KEY, RECOVERED_SECRETS_KEY, *plan.needed_secrets, *platform_secrets(plan.topology)}
        known |= {MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY} if plan.topology.secrets.import_from is not None else set()
    for key in file.config if plan is None or plan.is_complete else ():
        if key not in known and ":" not in key and not (file.is_declared and reads_config_key(file.folder, key)):
            yield key, nearest(key, known)


def unguarded_workflows(folder: Path) -> Iterator[Finding]:
    """Report each workflow that applies plans without checking their approval, as those before 0.5.0 do."""
    for path in sorted(folder.glob(".github/workflows/*.y*ml")):
        with suppress(OSError):
            for number, line in enumerate(path.read_text("utf-8", "replace").splitlines(), 1):
                if _UNCHECKED_APPLY.match(line):
                    yield Finding(
                        message="applies every merge without approval, unless its environment has required reviewers,"
                        " which a private repository has only with GitHub Enterprise",
                        hint="delete this file, and run `talos-stacks update --ci github` for the current apply.yml"
                        " (docs/how-to/ci.md#approve-a-plan-on-github)",
                        location=Location(path.relative_to(folder).as_posix(), number),
                    )
