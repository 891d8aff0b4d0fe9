"""Import a running cluster: generate a stack file, patches and secrets that reproduce its machine configs."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machineconfig.generation import generate_args
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery import Bundle, generate_configuration
from talos_stacks.migration.talos.derive_patches import Difference, difference, shared
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.normalize import normalize_config
from talos_stacks.migration.talos.required_values import blanks_in, with_placeholders
from talos_stacks.migration.talos.secrets import secrets_of
from talos_stacks.migration.talos.stack import stack_of
from talos_stacks.migration.talos.writing import SecretCollector, patch_files, stack_file
from talos_stacks.migration.yaml_writer import Blank

_UNWAIVABLE = frozenset(
    (
        *("yaml", "key-twice", "mapping", "json-patch", "kind-and-version", "unknown-kind", "unknown-key"),
        *("patch-word", "wrong-type", "cannot-be-merged", "talos-refuses"),
    )
)
"""Checks that cannot be waived, because no node could run with a config that fails them."""
_REASON = "the cluster was configured this way before the import"


@dataclass(frozen=True)
class ImportedCluster:
    """The result of an import. ``files`` maps project paths to content, and ``secrets`` holds the values they use."""

    files: Mapping[str, str]
    secrets: Mapping[str, str] = field(repr=False)
    bundle: Bundle = field(repr=False)
    plan: Plan
    """The plan for the generated files, with placeholders for the blanks."""
    waived: tuple[Finding, ...]
    """The findings that would be errors in a new cluster."""
    blanks: Mapping[str, Blank]
    """The values that the user must fill in, by path in the topology."""


def import_cluster(machines: Sequence[Machine], stack: str, patches: Path) -> ImportedCluster:
    """Generate a stack that reproduces the nodes' configs. ``patches`` is the project's patch directory.

    Raises FindingsError with all errors at once.
    """
    bundle = secrets_of(next((machine for machine in machines if machine.is_control_plane), machines[0])).bundle
    with_blanks = stack_of(machines, bundle)
    cluster = with_placeholders(with_blanks)
    secrets, files = SecretCollector(), dict[str, str]()
    with TemporaryDirectory(prefix="talos-stacks-") as folder:
        root = Path(folder, "patches")
        Sources(patches).copy_to(root)
        for groups in _groups(machines):
            remaining = _differences(_render_plan(cluster, root), machines, bundle, secrets)
            for level, members in groups.items():
                common = shared([remaining[machine.name] for machine in members])
                new = patch_files(level, cluster["name"], common, secrets)
                for file, text in new.items():
                    Path(folder, file).parent.mkdir(parents=True, exist_ok=True)
                    Path(folder, file).write_text(text, encoding="utf-8")
                files |= new
        waived = tuple(_findings_to_waive(cluster, root))
        checks = dict.fromkeys(finding.check for finding in waived)
        cluster["waivers"] = [{"check": check, "reason": _REASON} for check in checks]
        plan = make_plan(cluster, patches=root)
    files = {f"Pulumi.{stack}.yaml": stack_file({**with_blanks, "waivers": cluster["waivers"]}), **files}
    return ImportedCluster(files, secrets.values, bundle, plan, waived, blanks_in(with_blanks))


def _groups(machines: Sequence[Machine]) -> Iterator[dict[str, list[Machine]]]:
    """Yield the nodes of each patch level, widest level first. Each level covers what the previous ones left."""
    types = {
        name: [machine for machine in machines if machine.configuration.machine_type == name]
        for name in ("controlplane", "worker")
    }
    wide = {"all": list(machines)} if all(types.values()) else {}
    for groups in (wide, types):
        yield {level: members for level, members in groups.items() if len(members) > 1}
    yield {f"node/{machine.name}": [machine] for machine in machines}


def _render_plan(cluster: Mapping[str, Any], root: Path) -> Plan:
    """Return the rendered plan even if checks fail. Raises PlanError if rendering fails."""
    try:
        return make_plan(cluster, patches=root)
    except PlanError as error:
        if error.plan is None or not error.plan.is_complete:
            raise
        return error.plan


def _findings_to_waive(cluster: Mapping[str, Any], root: Path) -> Iterable[Finding]:
    """Return the findings that need a waiver. Raises PlanError if any of them cannot be waived."""
    try:
        make_plan(cluster, patches=root)
    except PlanError as error:
        if any(finding.check in {"", *_UNWAIVABLE} for finding in error.findings):
            raise
        return error.findings
    return ()


def _differences(
    plan: Plan, machines: Sequence[Machine], bundle: Bundle, secrets: SecretCollector
) -> dict[str, Difference]:
    """Return the difference between the generated and the actual config of each node, by node name."""
    by_node = {}
    for machine in machines:
        node = plan.topology.node(machine.name)
        patches = [resolve_patch_secrets(patch, secrets.values) for patch in plan.patches[node.name]]
        text = generate_configuration(replace(generate_args(plan.topology, node, patches, bundle), lenient=True))
        sides = normalize_configs([text, machine.configuration.text], str(plan.topology.talos_of(node)))
        by_node[machine.name] = difference(
            *(normalize_config(side, machine, plan.topology.versions.contract) for side in sides)
        )
    return by_node
