"""Read the preflight inputs that a stack file's ``kubeadm`` section names, and run the checks that need no cluster.

The preflight package is imported lazily, so that it does not slow down the previews of other stacks.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from talos_stacks.core import limits
from talos_stacks.findings import Finding, FindingsError, did_you_mean
from talos_stacks.machineconfig import plan
from talos_stacks.machineconfig.final_config import build_final_config
from talos_stacks.migration.kubeadm.objects import Object, read_texts
from talos_stacks.topology import Topology

if TYPE_CHECKING:
    from talos_stacks.migration.kubeadm.preflight import PreflightCluster

_EVIDENCE_HINT = "see docs/reference/cli-migrate.md#talos-stacks-kubeadm-preflight for how to collect evidence"
_SAVE_HINT = "save the output of `kubectl -n kube-system get configmap kubeadm-config -o yaml`"


def read_evidence(topology: Topology, folder: Path) -> tuple[Object, ...]:
    """Read the node evidence that ``kubeadm.evidence`` names, relative to ``folder``.

    Raises FindingsError if the directory is missing or empty, or if a file is not valid YAML.
    """
    source = topology.kubeadm.evidence if topology.kubeadm else None
    return _read(folder, source, "evidence", _EVIDENCE_HINT) if source else ()


def preflight_errors(topology: Topology, folder: Path) -> Iterator[Finding]:
    """Yield the blocking findings that follow from the stack file and the files it names, relative to ``folder``."""
    if topology.kubeadm is None:
        return
    from talos_stacks.migration.kubeadm.preflight import CHECKS, offline_findings

    for index, waiver in enumerate(topology.kubeadm.waivers):
        if waiver.check not in CHECKS:
            hint = f"use an id from `talos-stacks kubeadm preflight --list`{did_you_mean(waiver.check, CHECKS)}"
            location = ("kubeadm", "waivers", index, "check")
            yield Finding.at(location, waiver.check, "is not a preflight check", hint)
    try:
        read_evidence(topology, folder)
    except FindingsError as error:
        yield from error.findings
    try:
        if source := topology.kubeadm.configuration:
            yield from offline_findings(_load_cluster(topology, folder, source), topology.kubeadm.waived)
    except FindingsError as error:
        yield from error.findings


def describe_differences(topology: Topology, folder: Path) -> str:
    """Describe how the control plane will differ on Talos. The stack must have no `preflight_errors`."""
    if topology.kubeadm is None:
        return ""
    if topology.kubeadm.configuration is None:
        return f"only `up` can check kubeadm's settings; to preview them, {_SAVE_HINT} and set `kubeadm.configuration`"
    from talos_stacks.migration.kubeadm.preflight import control_plane

    cluster = _load_cluster(topology, folder, topology.kubeadm.configuration)
    lines = (f"  {line}" for line in control_plane.convert_settings(cluster).changed)
    return "\n".join(["with the patches from `talos-stacks kubeadm transcribe`, this will differ on Talos:", *lines])


def missing_argument_warnings(stack_plan: plan.Plan, folder: Path) -> Iterator[Finding]:
    """Warn about flags in the ClusterConfiguration that the Talos nodes lack. The manifests may lack them too."""
    topology, node = stack_plan.topology, stack_plan.topology.controlplanes[0]
    if topology.kubeadm is None or topology.kubeadm.configuration is None or node.name not in stack_plan.patches:
        return
    from talos_stacks.migration.kubeadm.preflight import control_plane

    source = topology.kubeadm.configuration
    final = build_final_config(topology, node, stack_plan.patches[node.name])
    try:
        needed = [*control_plane.required_arguments(_load_cluster(topology, folder, source))]
    except FindingsError:  # already reported by preflight_errors
        return
    for section, name in needed:
        is_typed = name == "oidc-issuer-url" and topology.api_server.oidc
        if not (is_typed or isinstance(final, Finding)) and final.find("cluster", section, "extraArgs", name) is None:
            message = f"sets --{name} for {section}, but {node.name} would run without it"
            hint = "`talos-stacks kubeadm transcribe` generates a patch with it"
            yield Finding.at(("kubeadm", "configuration"), source, message, hint)


def _load_cluster(topology: Topology, folder: Path, source: str) -> "PreflightCluster":
    from talos_stacks.migration.kubeadm.preflight import MigrationTarget, PreflightCluster

    documents = [
        item for item in _read(folder, source, "configuration", _SAVE_HINT) if item.kind == "ClusterConfiguration"
    ]
    if len(documents) != 1:
        message = f"must contain one ClusterConfiguration, but has {len(documents)}"
        raise FindingsError([Finding.at(("kubeadm", "configuration"), source, message, _SAVE_HINT)])
    return PreflightCluster([Object(source, documents[0].value)], MigrationTarget.of(topology, datetime.now(UTC)))


def _read(folder: Path, source: str, key: str, hint: str) -> tuple[Object, ...]:
    """Parse a file, or all files in a directory."""
    location, path = ("kubeadm", key), folder / source
    try:
        names = [f"{source}/{item.name}" for item in path.iterdir() if item.is_file()] if path.is_dir() else [source]
        texts = {name: limits.read_text(folder / name, limits.DATA_BYTES) for name in sorted(names)}
    except OSError as error:
        raise FindingsError([Finding.at(location, source, f"cannot be read: {error.strerror}", hint)]) from None
    except UnicodeDecodeError:
        raise FindingsError([Finding.at(location, source, "has a file that is not UTF-8 text", hint)]) from None
    if not texts:
        raise FindingsError([Finding.at(location, source, "has no files", hint)])
    return read_texts(texts)
