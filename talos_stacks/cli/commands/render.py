"""`talos-stacks render`: write each node's patches and machine config to a directory."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any
lazy import json

import click

from talos_stacks.cli.decorators import PATH, command, node_option, output_option, stack_option
from talos_stacks.cli.options import Options, declared_stacks, resolve_project
from talos_stacks.core.trees import once_per_object
lazy from talos_stacks.core.console.terminal import print_json, print_result, warn
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.core.forks import forked
lazy from talos_stacks.engine import stack_state
lazy from talos_stacks.engine.configs import render_folders
lazy from talos_stacks.engine.configs.compare import rendered_side
lazy from talos_stacks.engine.configs.render_folders import Rendering, Staging
lazy from talos_stacks.engine.configs.rendered_configs import PreparedStack, prepare
lazy from talos_stacks.engine.stack_file import StackFile
lazy from talos_stacks.findings import format_path, plural
lazy from talos_stacks.machineconfig.model import Patch
lazy from talos_stacks.machineconfig.paths import format_config_path
lazy from talos_stacks.machineconfig.placeholder import placeholder_bundle, with_all_markers
lazy from talos_stacks.machineconfig.plan import Plan
lazy from talos_stacks.machineconfig.provenance.origins import SectionOrigins, origins_table
lazy from talos_stacks.machineconfig.redaction import DocumentPath, placeholder_paths
lazy from talos_stacks.project.git_ignore import keep_out_of_git

_ABOUT = """Write each node's rendered patches and final machine config to a directory, and remove the obsolete files
of an earlier rendering there. This needs no Pulumi, credentials or network access.

The same input always gives the same bytes. The directory has these files:

  <node>/patches/NN-<level>-<file>   the patches, in the order in which they apply
  <node>/final.yaml                  the machine config that the node receives
  <node>/origins.json                the file and line that set each value
  kubernetes-secrets.json            the Secrets of the manifests, which no node receives
  bootstrap-manifests.json           the objects of manifests.bootstrapOnly, which no node receives

Either everything is written or nothing. Unchanged files are not touched, and obsolete files are
removed. With --node, the files of other nodes are kept.

Secrets appear as placeholders, such as <certs.os.key> and <secret registryPassword>. --show-secrets
reads the real values from the Pulumi state and the stack's config, and before the first update from
`secrets.importFrom`. Only you can then read the files, and <node>/secrets.json lists the paths of the
secrets.

If your own program has the topology or passes patches, the command runs it under mocks. An Output
appears as its key, such as <endpoint>, and rendering.json lists those keys."""
_EPILOG = """examples:
  talos-stacks render                          # all stacks, into out/<stack>
  talos-stacks render --stack lab --out /tmp/a
  talos-stacks render --stack lab --node lab-worker-01 --output json"""
_NODES_FOR_FORK = 20
"""From this size on, a second process saves more time than it costs."""


@dataclass(frozen=True, kw_only=True)
class RenderOptions(Options):
    node: Sequence[str]
    out: Path | None
    show_secrets: bool
    origins: bool


@command("render", help=_ABOUT, epilog=_EPILOG, options=RenderOptions)
@stack_option()
@node_option
@click.option(
    "--out", type=PATH, metavar="DIR", help="the output directory; without --stack, DIR/<stack> (default: out/<stack>)"
)
@click.option("--show-secrets", is_flag=True, help="write real secrets instead of placeholders, with file mode 0600")
@click.option(
    "--origins/--no-origins",
    default=True,
    help="write origins.json, which lets `diff` name the patch behind a change; --no-origins is faster",
)
@output_option()
def run(options: RenderOptions) -> int:
    """Render the selected stacks, either all or none."""
    stacks = declared_stacks(options)
    if options.node and len(stacks) > 1:
        raise CliError("--node needs --stack, because node names are specific to a stack")
    summaries: list[dict[str, Any]] = []
    with ExitStack() as cleanup:
        stagings = [Staging(_output_folder(options, stack.name), secret=options.show_secrets) for stack in stacks]
        for staging in stagings:
            cleanup.callback(staging.discard)
        rendered = [_render_stack(stack, staging, options) for stack, staging in zip(stacks, stagings, strict=True)]
        for (prepared, _), staging in zip(rendered, stagings, strict=True):
            for warning in prepared.plan.warnings:
                warn(f"{prepared.stack}: {warning}")
            names = [node.name for node in prepared.nodes(options.node)]
            summaries.append({"stack": prepared.stack, "folder": str(staging.folder), "nodes": names})
        unstaged = {staging: rendering for staging, (_, rendering) in zip(stagings, rendered, strict=True) if rendering}
        for rendering in unstaged.values() if options.show_secrets else ():
            rendering.check()
            keep_out_of_git(rendering.folder)
        for staging, rendering in unstaged.items():
            staging.fill(rendering)
        render_folders.replace_folders(stagings)
    if options.output == "json":
        print_json(summaries)
        return 0
    for summary, result in zip(summaries, stagings, strict=True):
        print_result(f"{summary['stack']}: {plural(len(summary['nodes']), 'node')} in {_display_path(result.folder)}")
    return 0


def _render_stack(stack: StackFile, staging: Staging, options: RenderOptions) -> tuple[PreparedStack, Rendering | None]:
    """Validate a stack, and return its rendering unless that is staged. A fork stages a large one during the checks."""

    def render(prepared: PreparedStack) -> Rendering:
        return Rendering(staging.folder, _render_files(prepared, options), is_partial=bool(options.node))

    if options.show_secrets:
        prepared = _prepare_with_secrets(stack)
        return prepared, render(prepared)
    with ExitStack() as cleanup:
        forks: list[Callable[[], bool]] = []

        def start_fork(plan: Plan) -> None:
            if len(plan.topology.nodes) >= _NODES_FOR_FORK:
                unchecked = PreparedStack(stack, plan, placeholder_bundle())
                forks.append(cleanup.enter_context(forked(lambda: staging.fill(render(unchecked)))))

        prepared = prepare(stack, before_checks=start_fork)
        if any(wait() for wait in forks):
            return prepared, None
    staging.discard()
    return prepared, render(prepared)


def _prepare_with_secrets(stack: StackFile) -> PreparedStack:
    prepared = prepare(stack)
    if stack.unknown or stack.program_secrets.intersection(prepared.plan.secrets):
        raise CliError(
            f"the configs of {stack.name} have values that only its program's real run knows; omit --show-secrets, or"
            f" write the deployed configs with `talos-stacks export --stack {stack.name}`"
        )
    try:
        deployed = stack_state.read(stack)
    except stack_state.NotDeployedError:
        imported = stack_state.read_imported_secrets(stack, prepared.plan.topology)
        if imported is None:
            raise
        deployed = imported
    return prepared.with_secrets(deployed)


def _render_files(prepared: PreparedStack, options: RenderOptions) -> dict[str, str]:
    """Return the content of each file of a rendering, by relative path."""
    unknown = prepared.file.unknown
    hide = (lambda text: text) if options.show_secrets else cache(lambda text: unknown.mask(with_all_markers(text)))
    manifest = {
        "stack": prepared.stack,
        "secrets": "shown" if options.show_secrets else "redacted",
        "origins": options.origins,
        **({"unknown": [format_path(path) for path in unknown.paths]} if unknown else {}),
    }
    files = {render_folders.MANIFEST: _json(manifest)}
    if objects := prepared.kubernetes_secrets():
        files[render_folders.SECRETS_FILE] = hide(render_folders.format_secrets(objects))
    if created := prepared.bootstrap_objects():
        files[render_folders.BOOTSTRAP_FILE] = hide(render_folders.format_objects(created))
    for node in prepared.nodes(options.node):
        for name, patch in patch_files(prepared.patches(node)):
            files[f"{node.name}/patches/{name}"] = hide(patch.text)
        final = prepared.final(node)
        files[f"{node.name}/{render_folders.FINAL}"] = hide(final)
        origins = prepared.origins(node) if options.origins else None
        secret_paths: Iterable[DocumentPath] = ()
        if options.show_secrets:
            secret_paths = rendered_side(prepared, node, final).secret_paths
        elif origins:
            secret_paths = {path for section in origins.sections for path in _placeholder_paths(section)}
            secret_paths = {*secret_paths, *prepared.sampled_paths(node)}
        secrets = sorted(hide(format_config_path(*path)) for path in secret_paths)
        if options.show_secrets:
            files[f"{node.name}/{render_folders.SECRETS}"] = _json(secrets)
        if origins:
            files[f"{node.name}/{render_folders.ORIGINS}"] = unknown.mask(
                _json({**origins_table(origins), "secret": secrets})
            )
    return files


@once_per_object
def _placeholder_paths(section: SectionOrigins) -> frozenset[DocumentPath]:
    return placeholder_paths(section.title, section.path, section.value)


def patch_files(patches: tuple[Patch, ...]) -> Iterator[tuple[str, Patch]]:
    """Yield each patch with its file name, numbered in the order in which the patches apply."""
    for number, patch in enumerate(patches, 1):
        yield f"{number:02}-{patch.source.replace('/', '-').replace(' ', '-').removesuffix('.j2')}", patch


def _output_folder(options: RenderOptions, stack: str) -> Path:
    if options.out is None:
        return resolve_project(options) / "out" / stack
    out = Path(options.out.absolute())
    return out if options.stack else out / stack


def _display_path(folder: Path) -> str:
    cwd = Path.cwd()
    return str(folder.relative_to(cwd)) if folder.is_relative_to(cwd) else str(folder)


def _json(value: object) -> str:
    return f"{json.dumps(value, indent=2, ensure_ascii=False)}\n"
