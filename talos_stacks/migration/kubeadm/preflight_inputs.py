"""Read and validate the preflight's evidence and waivers, which a stack file's ``kubeadm`` section names.

The preflight package is imported lazily, so that it does not slow down the previews of other stacks.
"""

from collections.abc import Iterator
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.findings import Finding, FindingsError, did_you_mean
from talos_stacks.migration.kubeadm.objects import Object, read_texts
from talos_stacks.topology import Topology
lazy from talos_stacks.migration.kubeadm.preflight import CHECKS

_HINT = "see docs/reference/cli-migrate.md#talos-stacks-kubeadm-preflight for how to collect evidence"


def read_evidence(topology: Topology, folder: Path) -> tuple[Object, ...]:
    """Read the node evidence that ``kubeadm.evidence`` names, relative to ``folder``.

    Raises FindingsError if the directory is missing or empty, or if a file is not valid YAML.
    """
    source = topology.kubeadm.evidence if topology.kubeadm else None
    if not source:
        return ()
    location, path = ("kubeadm", "evidence"), folder / source
    try:
        names = [f"{source}/{item.name}" for item in path.iterdir() if item.is_file()] if path.is_dir() else [source]
        texts = {name: limits.read_text(folder / name, limits.DATA_BYTES) for name in sorted(names)}
    except OSError as error:
        raise FindingsError([Finding.at(location, source, f"cannot be read: {error.strerror}", _HINT)]) from None
    except UnicodeDecodeError:
        raise FindingsError([Finding.at(location, source, "has a file that is not UTF-8 text", _HINT)]) from None
    if not texts:
        raise FindingsError([Finding.at(location, source, "has no files", _HINT)])
    return read_texts(texts)


def preflight_errors(topology: Topology, folder: Path) -> Iterator[Finding]:
    """Yield the blocking findings that follow from the stack file and the files it names, relative to ``folder``."""
    if topology.kubeadm is None:
        return
    for index, waiver in enumerate(topology.kubeadm.waivers):
        if waiver.check not in CHECKS:
            hint = f"use an id from `talos-stacks kubeadm preflight --list`{did_you_mean(waiver.check, CHECKS)}"
            location = ("kubeadm", "waivers", index, "check")
            yield Finding.at(location, waiver.check, "is not a preflight check", hint)
    try:
        read_evidence(topology, folder)
    except FindingsError as error:
        yield from error.findings
