"""A cluster for tests of the component options."""

from pathlib import Path

from tests.examples import parse_stack_file

ROOT = Path(__file__).parents[2]


def cluster(stack: str) -> dict[str, object]:
    topology: dict[str, object] = parse_stack_file((ROOT / f"Pulumi.{stack}.yaml").read_text())["config"][
        "talos-stacks:cluster"
    ]
    return topology
