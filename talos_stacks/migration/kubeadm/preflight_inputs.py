"""What a stack file hands to the preflight of the kubeadm cluster that it takes over, and what a preview makes of it.

The preflight is imported where it is needed: every other stack's preview would wait for it.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from talos_stacks.findings import Finding, FindingsError, near
from talos_stacks.machineconfig import plan
from talos_stacks.machineconfig.checks import configuration
from talos_stacks.migration.kubeadm.objects import Object, read_texts
from talos_stacks.topology import Topology

if TYPE_CHECKING:
    from talos_stacks.migration.kubeadm.preflight import Cluster

_HOW = "`talos-stacks kubeadm preflight --help` says how it is made"
_SAVE = "save what `kubectl -n kube-system get configmap kubeadm-config -o yaml` prints"


def evidence(topology: Topology, folder: Path) -> tuple[Object, ...]:
    """Return what machines said of themselves, from the files that a stack file in ``folder`` names.

    Raises FindingsError for a folder that is not there or has no evidence, and for files that are no YAML.
    """
    given = topology.kubeadm.evidence if topology.kubeadm else None
    return _read(folder, given, "evidence", _HOW) if given else ()


def preflight_faults(topology: Topology, folder: Path) -> Iterator[Finding]:
    """Yield what stops the move by the files that a stack file in ``folder`` names, without any cluster."""
    if topology.kubeadm is None:
        return
    from talos_stacks.migration.kubeadm.preflight import CHECKS, foreseen

    for index, waiver in enumerate(topology.kubeadm.waivers):
        if waiver.check not in CHECKS:
            cure = f"`talos-stacks kubeadm preflight --list` lists them{near(waiver.check, CHECKS)}"
            place = ("kubeadm", "waivers", index, "check")
            yield Finding.at(place, waiver.check, "is not the id of a check of the preflight", cure)
    try:
        evidence(topology, folder)
    except FindingsError as error:
        yield from error.findings
    try:
        if given := topology.kubeadm.configuration:
            yield from foreseen(_cluster(topology, folder, given), topology.kubeadm.waived)
    except FindingsError as error:
        yield from error.findings


def differences(topology: Topology, folder: Path) -> str:
    """Say what Talos's control planes will do otherwise than kubeadm's; only of a stack without `preflight_faults`."""
    if topology.kubeadm is None:
        return ""
    if topology.kubeadm.configuration is None:
        return f"only `up` sees how kubeadm set the cluster up; for the preview, {_SAVE} as `kubeadm.configuration`"
    from talos_stacks.migration.kubeadm.preflight import settings

    cluster = _cluster(topology, folder, topology.kubeadm.configuration)
    lines = (f"  {line}" for line in settings.transcript(cluster).changed)
    return "\n".join(["with the patches of `talos-stacks kubeadm transcribe`, this will differ on Talos:", *lines])


def not_carried(made: plan.Plan, folder: Path) -> Iterator[Finding]:
    """Warn of arguments that kubeadm's control planes have and the nodes lack; the manifests may lack them too."""
    topology, node = made.topology, made.topology.controlplanes[0]
    if topology.kubeadm is None or topology.kubeadm.configuration is None or node.name not in made.patches:
        return
    from talos_stacks.migration.kubeadm.preflight import settings

    given, final = topology.kubeadm.configuration, configuration.made(topology, node, made.patches[node.name])
    try:
        needed = [*settings.arguments(_cluster(topology, folder, given))]
    except FindingsError:  # among the faults
        return
    for section, name in needed:
        is_typed = name == "oidc-issuer-url" and topology.api_server.oidc
        if not (is_typed or isinstance(final, Finding)) and final.find("cluster", section, "extraArgs", name) is None:
            message = f"gives the {section} --{name}, and {node.name} would run without"
            yield Finding.at(
                ("kubeadm", "configuration"), given, message, "`talos-stacks kubeadm transcribe` carries it"
            )


def _cluster(topology: Topology, folder: Path, given: str) -> "Cluster":
    from talos_stacks.migration.kubeadm.preflight import Cluster, Plan

    found = [each for each in _read(folder, given, "configuration", _SAVE) if each.kind == "ClusterConfiguration"]
    if len(found) != 1:
        message = f"needs one ClusterConfiguration, and has {len(found)}"
        raise FindingsError([Finding.at(("kubeadm", "configuration"), given, message, _SAVE)])
    return Cluster([Object(given, found[0].value)], Plan.of(topology, datetime.now(UTC)))


def _read(folder: Path, given: str, key: str, cure: str) -> tuple[Object, ...]:
    """Return what is in a file, or in the files of a folder."""
    place, path = ("kubeadm", key), folder / given
    try:
        names = [f"{given}/{each.name}" for each in path.iterdir() if each.is_file()] if path.is_dir() else [given]
        texts = {name: (folder / name).read_text(encoding="utf-8-sig") for name in sorted(names)}
    except OSError as error:
        raise FindingsError([Finding.at(place, given, f"cannot be read: {error.strerror}", cure)]) from None
    except UnicodeDecodeError:
        raise FindingsError([Finding.at(place, given, "has a file that is not UTF-8 text", cure)]) from None
    if not texts:
        raise FindingsError([Finding.at(place, given, "has no files", cure)])
    return read_texts(texts)
