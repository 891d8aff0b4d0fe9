"""`talos-stacks import talosctl`: import from machine config files, such as those of `talosctl gen config`."""

import argparse
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from talos_stacks.cli.commands.import_.common import EXIT_CODES, add_import_options, import_machines
from talos_stacks.cli.commands.import_.encrypted import documents_in, is_encrypted
from talos_stacks.cli.commands.import_.rendered import images_near, yaml_files_in
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, add_command
from talos_stacks.cli.project.texts import read_text_file
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos import SourcePatch, machines_in

_NOT_MACHINE_CONFIGS = {"secrets.yaml", "talosconfig.yaml", "kubeconfig.yaml"}
_ABOUT = """Read a directory of machine configs. A config with a hostname belongs to that node. One without, such as
controlplane.yaml or worker.yaml from `talosctl gen config`, applies to all nodes of its type. Any other
file is a patch for the node whose hostname it sets, or whose name the file has.

If the files do not name every node and its address, add them with --control-plane and --worker."""
_EPILOG = f"""examples:
  talos-stacks import talosctl clusterconfig/ --stack prod --out .
  talos-stacks import talosctl configs/ --stack prod --control-plane cp-01=10.0.0.11 --worker worker-01=10.0.0.21

{EXIT_CODES}"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(
        parsers, "talosctl", run, summary="import from machine config files", about=_ABOUT, epilog=_EPILOG
    )
    parser.add_argument("folder", type=Path, metavar="DIR", help="the directory with the machine configs")
    parser.add_argument(
        "--patches",
        type=Path,
        action="append",
        default=[],
        metavar="DIR",
        help="the patches that the configs were generated with, to keep their file names and comments; repeatable"
        " (default: those below the configs' directory, and in patches/ next to it)",
    )
    add_import_options(parser)


def run(options: argparse.Namespace) -> int:
    """Read the machine configs and create the stack."""
    machines = machines_in(read_config_files(options.folder), options.declared)
    folders = [options.folder, *(options.patches or [options.folder.resolve().parent / "patches"])]
    if missing := [str(folder) for folder in options.patches if not folder.is_dir()]:
        raise CliError(f"--patches: {', '.join(missing)} is not a directory")
    patches = tuple(patch for folder in folders for patch in _patches_in(folder))
    images = tuple(image for folder in folders for image in images_near(folder))
    return import_machines(options, [replace(machine, patches=patches, images=images) for machine in machines])


def _patches_in(folder: Path) -> Iterator[SourcePatch]:
    """Yield the files that may be patches. A full config has only the comments that talosctl generated."""
    for path, text in yaml_files_in(folder):
        if not is_encrypted(text) and not any(get(values, "machine", "token") for values in documents_in(text)):
            yield SourcePatch(path.name, text)


def read_config_files(folder: Path) -> dict[str, str]:
    """Return the content of a directory's YAML files, by path. Raises CliError if there are none."""
    if not folder.is_dir():
        raise CliError(f"{folder} is not a directory")
    if (folder / "machines").is_dir():  # the layout of `talos-stacks export`
        folder /= "machines"
    files = [
        path
        for suffix in ("yaml", "yml")
        for path in folder.glob(f"*.{suffix}")
        if path.name not in _NOT_MACHINE_CONFIGS
    ]
    if not files:
        raise CliError(f"{folder} has no machine configs: it contains no .yaml or .yml file")
    return {str(path): read_text_file(path) for path in sorted(files)}
