"""What is wrong with the foundation in a stack file, and with a cluster on the one that it names."""

from collections.abc import Iterator

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stackfile import StackFile, read
from talos_stacks.findings import Finding, FindingsError
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms.scaleway.foundation import Foundation, load_foundation, misplaced


def faults_of(file: StackFile) -> tuple[Finding, ...]:
    """Return what is wrong with the foundation of a file; nothing where it has none."""
    try:
        if "foundation" in file.config:
            load_foundation(file.config["foundation"])
    except FindingsError as error:
        return error.findings
    return ()


def foundation_of(file: StackFile) -> Foundation | None:
    """Return the foundation of a file, None without one; raises CliError with everything that is wrong with it."""
    if found := faults_of(file):
        raise CliError(file.told(found))
    return load_foundation(file.config["foundation"]) if "foundation" in file.config else None


def unfounded(file: StackFile, topology: Topology) -> Iterator[Finding]:
    """Yield in what a cluster and its foundation do not fit, as far as a file here says what that is."""
    if stack := topology.platform.stands_on:
        try:
            config = read(stack, file.folder).config
            if "foundation" in config:
                yield from misplaced(topology, load_foundation(config["foundation"]))
            else:
                cure = "write talos-stacks:foundation into its file, or name another stack"
                yield Finding.at(("platform", "foundation"), stack, "has no foundation", cure)
        except (CliError, FindingsError):
            return  # said where that stack is checked
