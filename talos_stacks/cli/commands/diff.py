"""`talos-stacks diff`: compare machine configs between running nodes, renderings or Git revisions."""

import sys
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import click

from talos_stacks.cli.decorators import (
    PATH,
    SINGLE_STACK,
    command,
    files_only_option,
    node_option,
    output_option,
    stack_option,
    talosconfig_option,
)
from talos_stacks.cli.options import Options, deployed_stack, resolve_project
lazy from talos_stacks.core.console.hints import address_hints
lazy from talos_stacks.core.console.terminal import (
    colorize,
    print_json,
    print_progress,
    print_result,
    print_verbatim,
)
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.configs.compare import (
    NodeDifference,
)
lazy from talos_stacks.engine.configs.comparisons import compare_folders, compare_revisions, compare_running
lazy from talos_stacks.engine.configs.secret_files import SecretDifference
lazy from talos_stacks.findings import plural

_ABOUT = """Compare each node's running machine config with the one that your files produce now. You can also compare
two Git revisions or two renderings. Nothing is changed.

Differences are listed by document, removals first, each with the file that causes it. A line that starts with !
(`readOnce` in JSON) warns that a running node or cluster does not read that field again.

Every value is compared, but it is only shown if it cannot come from a secret:
  (secret)     depends on a secret of the stack, or looks like a secret
  (not shown)  free text on a node that is in no file, and so may come from a deleted secret
Booleans, numbers, addresses, images and devices are always shown. In JSON, `secret` is true for omitted values,
and `private` for values that a preview omits, because they are not clearly public.

Credentials and secrets come from the Pulumi state, which is decrypted in memory. With --talosconfig
(role os:admin), the state is not needed and secrets are not compared.

Without nodes, state or credentials, you can compare two Git revisions, or two directories written by
`render`. The causing file is not named if either directory was rendered with --no-origins.
These two modes also list changed Secrets of the manifests, which are in no machine config. To compare
those with a running cluster, use `talos-stacks pulumi preview --refresh`."""
_EPILOG = """examples:
  talos-stacks diff --stack lab                              # all running nodes
  talos-stacks diff --stack lab --node lab-worker-01 --output json
  talos-stacks diff --from out/before --to out/lab           # two renderings
  talos-stacks diff --from-rev main                          # main against the working tree, all stacks
  talos-stacks diff --stack lab --from-rev v1 --to-rev v2

exit codes:
  0  no differences
  1  error, including an unreachable node
  2  there are differences"""


@dataclass(frozen=True, kw_only=True)
class DiffOptions(Options):
    node: Sequence[str]
    old: Path | None
    new: Path | None
    from_rev: str | None
    to_rev: str | None


@command("diff", help=_ABOUT, epilog=_EPILOG, options=DiffOptions)
@stack_option(f"all stacks; for running nodes, {SINGLE_STACK}")
@node_option
@talosconfig_option
@click.option("--from", "old", type=PATH, metavar="DIR", help="the old directory, written by `render`")
@click.option("--to", "new", type=PATH, metavar="DIR", help="the new directory, written by `render`")
@click.option("--from-rev", metavar="REV", help="the old Git revision")
@click.option("--to-rev", metavar="REV", help="the new Git revision (default: the working tree)")
@files_only_option
@output_option()
def run(options: DiffOptions) -> int:
    """Compare, and return 2 if anything differs."""
    if options.files_only and not options.from_rev:
        raise CliError("--files-only needs --from-rev, because no other comparison runs your program")
    if options.old or options.new:
        _reject_combination("--from and --to", options.from_rev, options.to_rev, options.talosconfig)
        if not (options.old and options.new):
            raise CliError("--from DIR and --to DIR must be used together")
        return _report(options, *compare_folders(options.old, options.new, options.stack, options.node))
    if options.from_rev or options.to_rev:
        _reject_combination("--from-rev and --to-rev", options.talosconfig)
        if not options.from_rev:
            raise CliError("--to-rev needs --from-rev")
        project = resolve_project(options)
        comparison = compare_revisions(
            project, options.from_rev, options.to_rev, options.stack, options.node, files_only=options.files_only
        )
        return _report(options, *comparison)
    return _report(
        options, *compare_running(deployed_stack(options), options.node, options.talosconfig, options.cleanup)
    )


def _reject_combination(flags: str, *others: Any) -> None:
    if any(others):
        raise CliError(f"{flags} cannot be combined with other modes; compare directories, revisions or running nodes")


def _report(
    options: DiffOptions, diffs: list[NodeDifference], secrets: list[SecretDifference], errors: list[str]
) -> int:
    secrets = [] if options.node else secrets
    errors = list(map(address_hints, errors))
    differing = [diff for diff in diffs if diff.differs]
    if options.output == "json":
        listed = {"secrets": list(map(asdict, secrets))} if secrets else {}
        print_json({"nodes": [diff.to_json() for diff in diffs], **listed, "errors": errors}, verbatim=True)
    else:
        has_several_stacks = len({diff.stack for diff in diffs}) > 1
        for diff in differing:
            for line in diff.lines(name_stack=has_several_stacks):
                print_verbatim(line)
        for secret in secrets:
            print_result(str(secret))
        if diffs or not errors:
            total = plural(len(diffs), "node")
            print_result(
                f"{len(differing)} of {len(diffs)} nodes differ" if differing or secrets else f"no difference ({total})"
            )
    for error in errors:
        print_progress(f"{colorize('error:', 'red', sys.stderr)} {error}")
    if errors:
        return 1
    return 2 if differing or secrets else 0
