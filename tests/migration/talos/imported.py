"""Import an example cluster, edit its stack file and render it again."""

import copy
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machinery import Configuration, generate_configuration, parse_configuration
from talos_stacks.migration.talos import ImportedCluster, Machine, import_cluster
from tests.machineconfig.stacks import write
from tests.migration.talos.clusters import MACHINES, ExampleCluster, configurations
from tests.versions import TALOS


@dataclass(frozen=True)
class Imported:
    """An imported stack whose patches are in ``patches``."""

    result: ImportedCluster
    patches: Path

    @property
    def cluster(self) -> Any:
        return yaml.safe_load(self.result.files["Pulumi.prod.yaml"])["config"]["talos-stacks:cluster"]

    @property
    def waived(self) -> set[str]:
        return {waiver["check"] for waiver in self.cluster.get("waivers", ())}

    def plan(self, edit: Callable[[Any], object] = copy.copy) -> Plan:
        cluster = self.cluster
        edit(cluster)
        return make_plan(cluster, patches=self.patches)

    def config(self, plan: Plan, name: str = "cp-1") -> Configuration:
        patches = [resolve_patch_secrets(patch, self.result.secrets) for patch in plan.patches[name]]
        args = generate_args(plan.topology, plan.topology.node(name), patches, self.result.bundle)
        return parse_configuration(generate_configuration(args))


def import_example(
    example: ExampleCluster | Mapping[str, str], folder: Path, secrets: Mapping[str, str] | None = None, **facts: Any
) -> Imported:
    """Import an example or configs by node name, and assert that the written files render the same configs.

    ``facts`` are set on every machine.
    """
    texts = configurations(example) if isinstance(example, ExampleCluster) else example
    machines = [
        Machine(name, parse_configuration(text), said_address=IPv4Address(MACHINES[name][0]), label=name, **facts)
        for name, text in texts.items()
    ]
    result = import_cluster(machines, "prod", folder / "patches", secrets)
    return write_import(result, texts, folder)


def write_import(result: ImportedCluster, texts: Mapping[str, str], folder: Path) -> Imported:
    """Write the files of an import, and assert that they render the configs in ``texts``."""
    write(folder, {**result.files, "talos-stacks.json": "{}"})
    imported = Imported(result, folder / "patches")
    plan = imported.plan()
    for name, text in texts.items():
        ours, theirs = normalize_configs([imported.config(plan, name).text, text], TALOS)
        assert ours == theirs
    return imported
