"""List the mutants of a module as Cosmic Ray's work items, and read which ones are harmless."""

from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import yaml
from cosmic_ray.ast import ast_nodes, get_ast_from_path
from cosmic_ray.work_item import MutationSpec, WorkItem

from tests.checkout import ROOT
from tests.mutations.operators import OPERATORS, text_of
from tests.mutations.reach import line_names


def mutants_of(module: str, operators: Iterable[str] = OPERATORS) -> list[WorkItem]:
    """Return the mutants in a module's functions. Their IDs have no line number, so they outlast other edits."""
    nodes = list(ast_nodes(get_ast_from_path(ROOT / module)))
    mutants, seen = [], Counter()
    for operator in operators:
        matches = [node for node in nodes for _ in OPERATORS[operator].mutation_positions(node)]
        for occurrence, node in enumerate(matches):
            line = line_names(module).get(node.start_pos[0])
            if line is None:
                continue
            function = line.partition(":")[0]
            code = " ".join(text_of(node).split())[:60].strip()
            name = f"{module} {function} {operator} {code}"
            seen[name] += 1
            mutation = MutationSpec(module, operator, occurrence, node.start_pos, node.end_pos, {}, function)
            mutants.append(WorkItem.single(name if seen[name] == 1 else f"{name} ({seen[name]})", mutation))
    return sorted(mutants, key=lambda mutant: mutant.mutations[0].start_pos)


def harmless(section: str) -> dict[str, str]:
    """Return the reason for each mutant that the files in harmless/ list as ``equivalent``, or as ``wording``."""
    reasons = {}
    for path in Path(__file__).with_name("harmless").glob("*.yaml"):
        for module, entries in yaml.safe_load(path.read_text(encoding="utf-8")).get(section, {}).items():
            reasons.update({f"{module} {name}": reason for name, reason in entries.items()})
    return reasons
