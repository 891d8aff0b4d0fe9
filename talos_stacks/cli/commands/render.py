"""`talos-stacks render`: write each node's patches and machine config to a directory."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from talos_stacks.cli.decorators import PATH, command, files_only_option, node_option, output_option, stack_option
from talos_stacks.cli.options import Options, declared_stacks, resolve_project
lazy from talos_stacks.core.console.terminal import print_json, print_result
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.configs.rendering import RenderRequest, render_stacks
lazy from talos_stacks.findings import plural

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

If you have your own program, the command runs it under mocks, and fails if the program does. An Output
appears as its key, such as <endpoint>, and rendering.json lists those keys."""
_EPILOG = """examples:
  talos-stacks render                          # all stacks, into out/<stack>
  talos-stacks render --stack lab --out /tmp/a
  talos-stacks render --stack lab --node lab-worker-01 --output json"""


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
@files_only_option
@output_option()
def run(options: RenderOptions) -> int:
    """Render the selected stacks, either all or none."""
    stacks = declared_stacks(options)
    if options.node and len(stacks) > 1:
        raise CliError("--node needs --stack, because node names are specific to a stack")
    request = RenderRequest(nodes=options.node, show_secrets=options.show_secrets, origins=options.origins)
    summaries = render_stacks([(stack, _output_folder(options, stack.name)) for stack in stacks], request)
    if options.output == "json":
        print_json(summaries)
        return 0
    for summary in summaries:
        folder = _display_path(Path(summary["folder"]))
        print_result(f"{summary['stack']}: {plural(len(summary['nodes']), 'node')} in {folder}")
    return 0


def _output_folder(options: RenderOptions, stack: str) -> Path:
    if options.out is None:
        return resolve_project(options) / "out" / stack
    out = Path(options.out.absolute())
    return out if options.stack else out / stack


def _display_path(folder: Path) -> str:
    cwd = Path.cwd()
    return str(folder.relative_to(cwd)) if folder.is_relative_to(cwd) else str(folder)
