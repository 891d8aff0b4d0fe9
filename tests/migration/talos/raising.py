"""Raise the contract of an imported stack."""

from pathlib import Path

from talos_stacks.cli.commands.raise_contract import report_text
from talos_stacks.engine.contract_raise.plan import RaisePlan, plan_raise, target_contract
from talos_stacks.engine.stack_file import read
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.contracts.file_edits import write
from talos_stacks.machinery import Configuration
from tests.migration.talos.imported import Imported


def next_plan(project: Path) -> RaisePlan:
    (project / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    stack = read("prod", project)
    return plan_raise(stack, target_contract(stack, None), ())


def raise_fully(imported: Imported, target: str = "v1.14") -> dict[str, Configuration]:
    """Raise a stack, accepting only new defaults. Return its checked configs, with the real secrets."""
    project, contract = imported.patches.parent, None
    while str(contract) != target:
        step = next_plan(project)
        assert not step.problems, report_text(step)
        write(project, step.edits)
        contract = step.contract
    plan = make_plan(read("prod", project).cluster, patches=imported.patches)
    return {node.name: imported.config(plan, node.name) for node in plan.topology.nodes}
