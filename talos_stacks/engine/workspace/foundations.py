"""Validate the foundation in a stack file, and a cluster against the foundation that it names."""

from collections.abc import Iterator

from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.findings import Finding, FindingsError
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms.scaleway.foundation import (
    Foundation,
    foundation_mismatches,
    foundation_warnings,
    load_foundation,
)


def foundation_findings(file: StackFile) -> tuple[tuple[Finding, ...], list[Finding]]:
    try:
        if "foundation" in file.config:
            return (), foundation_warnings(load_foundation(file.config["foundation"]))
    except FindingsError as error:
        return error.findings, []
    return (), []


def read_foundation(file: StackFile) -> Foundation | None:
    """Return a stack file's foundation, or None. Raises CliError with all validation errors."""
    if errors := foundation_findings(file)[0]:
        raise CliError(file.format_findings(errors))
    return load_foundation(file.config["foundation"]) if "foundation" in file.config else None


def check_cluster_foundation(file: StackFile, topology: Topology) -> Iterator[Finding]:
    """Report mismatches between a cluster and its foundation, if the foundation's stack file is in this project."""
    if stack := topology.platform.foundation_stack:
        try:
            config = read(stack, file.folder).config
            if "foundation" in config:
                yield from foundation_mismatches(topology, load_foundation(config["foundation"]))
            else:
                hint = "add talos-stacks:foundation to its stack file, or name another stack"
                yield Finding.at(("platform", "foundation"), stack, "has no foundation", hint)
        except CliError, FindingsError:
            return  # reported when that stack is checked
