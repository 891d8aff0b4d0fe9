"""`talos-stacks schema`: print the JSON schema of stack files, for editors."""

import click

from talos_stacks.cli.decorators import command
from talos_stacks.project import SCHEMA_FILE
lazy from talos_stacks.cli.options import Options, resolve_project
lazy from talos_stacks.core.console.terminal import print_result, print_verbatim
lazy from talos_stacks.topology.schema import schema_text

_ABOUT = """Print the JSON schema of Pulumi.NAME.yaml. Editors find it through the first line of a stack file, and
use it to complete keys and validate single values. Rules that involve several values are enforced by
`check` and by previews. The output is always JSON, so there is no --output."""
_EPILOG = """examples:
  talos-stacks schema > stack.schema.json
  talos-stacks schema --write"""


@command("schema", help=_ABOUT, epilog=_EPILOG)
@click.option("--write", is_flag=True, help=f"write the schema to {SCHEMA_FILE} instead")
def run(options: Options, write: bool) -> int:
    if write:
        path = resolve_project(options) / SCHEMA_FILE
        path.parent.mkdir(exist_ok=True)
        path.write_text(schema_text(), encoding="utf-8")
        print_result(f"wrote {path}")
    else:
        print_verbatim(schema_text().rstrip())
    return 0
