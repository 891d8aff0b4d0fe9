"""A cluster for tests of the component options."""

from pathlib import Path

import yaml

ROOT = Path(__file__).parents[2]


def cluster(stack: str) -> dict[str, object]:
    topology: dict[str, object] = yaml.safe_load((ROOT / f"Pulumi.{stack}.yaml").read_text())["config"][
        "talos-stacks:cluster"
    ]
    return topology
