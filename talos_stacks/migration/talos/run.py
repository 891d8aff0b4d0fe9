"""A cluster that runs becomes a stack: a stack file, patches and secrets that make the configurations it has."""

import shutil
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.machineconfig.diff import alike
from talos_stacks.machineconfig.generation import arguments
from talos_stacks.machineconfig.placeholder import filled
from talos_stacks.machinery import Bundle, generate_configuration
from talos_stacks.migration.talos.derive_patches import Difference, difference, shared
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.talos.normalize import meant
from talos_stacks.migration.talos.required_values import blanks_in, with_stand_ins
from talos_stacks.migration.talos.secrets import secrets_of
from talos_stacks.migration.talos.stack import stack_of
from talos_stacks.migration.talos.writing import Secrets, patch_files, stack_file
from talos_stacks.migration.yaml_writer import Blank

_BROKEN = frozenset(
    (
        *("yaml", "key-twice", "mapping", "json-patch", "kind-and-version", "unknown-kind", "unknown-key"),
        *("patch-word", "wrong-type", "cannot-be-merged", "talos-refuses"),
    )
)
"""Checks of what no machine could run with: nothing to be waived."""
_REASON = "the cluster ran like this before it was imported"


@dataclass(frozen=True)
class Adopted:
    """``files`` are texts by their paths in a checkout; ``secrets`` the values that they ask for by name."""

    files: Mapping[str, str]
    secrets: Mapping[str, str] = field(repr=False)
    bundle: Bundle = field(repr=False)
    plan: Plan
    """What follows from the files, with something in place of what has to be filled in."""
    waived: tuple[Finding, ...]
    """What the checks would refuse in a new cluster."""
    blanks: Mapping[str, Blank]
    """What only a person can say, by its place in the topology."""


def adopt(machines: Sequence[Machine], stack: str, patches: Path) -> Adopted:
    """Return the stack that machines run by; ``patches`` are those of the checkout, which apply to them too.

    Raises FindingsError with everything that is in the way.
    """
    bundle = secrets_of(next((each for each in machines if each.is_control_plane), machines[0])).bundle
    written = stack_of(machines, bundle)
    cluster = with_stand_ins(written)
    secrets, files = Secrets(), dict[str, str]()
    with TemporaryDirectory(prefix="talos-stacks-") as folder:
        root = Path(folder, "patches")
        shutil.copytree(patches, root)
        for groups in _groups(machines):
            made = _differences(_plan(cluster, root), machines, bundle, secrets)
            for level, members in groups.items():
                common = shared([made[each.name] for each in members])
                new = patch_files(level, cluster["name"], common, secrets)
                for file, text in new.items():
                    Path(folder, file).parent.mkdir(parents=True, exist_ok=True)
                    Path(folder, file).write_text(text, encoding="utf-8")
                files |= new
        waived = tuple(_refused(cluster, root))
        checks = dict.fromkeys(each.check for each in waived)
        cluster["waivers"] = [{"check": check, "reason": _REASON} for check in checks]
        plan = make_plan(cluster, patches=root)
    files = {f"Pulumi.{stack}.yaml": stack_file({**written, "waivers": cluster["waivers"]}), **files}
    return Adopted(files, secrets.values, bundle, plan, waived, blanks_in(written))


def _groups(machines: Sequence[Machine]) -> Iterator[dict[str, list[Machine]]]:
    """Yield levels of patches with their machines, the widest first: each is for what those before have left."""
    types = {
        name: [machine for machine in machines if machine.configuration.machine_type == name]
        for name in ("controlplane", "worker")
    }
    wide = {"all": list(machines)} if all(types.values()) else {}
    for groups in (wide, types):
        yield {level: members for level, members in groups.items() if len(members) > 1}
    yield {f"node/{machine.name}": [machine] for machine in machines}


def _plan(cluster: Mapping[str, Any], root: Path) -> Plan:
    """Return what is rendered, whatever the checks say of it; raises PlanError where nothing is."""
    try:
        return make_plan(cluster, patches=root)
    except PlanError as error:
        if error.plan is None or not error.plan.is_complete:
            raise
        return error.plan


def _refused(cluster: Mapping[str, Any], root: Path) -> Iterable[Finding]:
    """Return what the checks refuse; raises PlanError for what cannot be waived."""
    try:
        make_plan(cluster, patches=root)
    except PlanError as error:
        if any(each.check in {"", *_BROKEN} for each in error.findings):
            raise
        return error.findings
    return ()


def _differences(plan: Plan, machines: Sequence[Machine], bundle: Bundle, secrets: Secrets) -> dict[str, Difference]:
    """Return by name what has to be patched so that each machine gets what it has."""
    found = {}
    for machine in machines:
        node = plan.topology.node(machine.name)
        patches = [filled(patch, secrets.values) for patch in plan.patches[node.name]]
        text = generate_configuration(replace(arguments(plan.topology, node, patches, bundle), lenient=True))
        sides = alike([text, machine.configuration.text], str(plan.topology.talos_of(node)))
        found[machine.name] = difference(*(meant(side, machine, plan.topology.versions.contract) for side in sides))
    return found
