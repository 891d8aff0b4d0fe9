"""`talos-stacks import talosctl`: from the files that `talosctl gen config` and people write."""

import argparse
from pathlib import Path

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import EXIT_CODES, options_of, take_over
from talos_stacks.cli.options import Parsers, command
from talos_stacks.cli.texts import text_in
from talos_stacks.migration.talos import machines_in

_OTHERS = {"secrets.yaml", "talosconfig.yaml", "kubeconfig.yaml"}
_ABOUT = """Reads a folder with machine configurations. A configuration with a host name is one machine's. One without,
such as controlplane.yaml and worker.yaml of `talosctl gen config`, is for all machines of its type; other files are
patches of it, each for the machine whose host name it sets or whose name the file has.

What the files do not say, you do: which machines there are, and where."""
_EPILOG = f"""examples:
  talos-stacks import talosctl clusterconfig/ --name prod --out .
  talos-stacks import talosctl configs/ --name prod --control-plane cp-01=10.0.0.11 --worker worker-01=10.0.0.21

{EXIT_CODES}"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "talosctl", run, summary="from machine configurations", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("folder", type=Path, metavar="DIR", help="the folder with the configurations")
    options_of(parser)


def run(options: argparse.Namespace) -> int:
    """Read, and make the stack."""
    return take_over(options, machines_in(texts_in(options.folder), options.said))


def texts_in(folder: Path) -> dict[str, str]:
    """Return the YAML files of a folder by their paths; raises CliError without any."""
    if not folder.is_dir():
        raise CliError(f"{folder} is no folder")
    if (folder / "machines").is_dir():  # as `talos-stacks export` writes them
        folder /= "machines"
    files = [path for ending in ("yaml", "yml") for path in folder.glob(f"*.{ending}") if path.name not in _OTHERS]
    if not files:
        raise CliError(f"{folder} has no machine configurations: no file in it ends in .yaml")
    return {str(path): text_in(path) for path in sorted(files)}
