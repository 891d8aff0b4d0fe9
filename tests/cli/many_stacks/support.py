"""One-node clusters that share their settings."""

from pathlib import Path
from typing import Any

import yaml

from tests.examples import lab_cluster


def write_stacks(project: Path, **after: list[Any]) -> None:
    """Write shared/base.yaml, and a stack for each keyword with that ``rollout.after``."""
    base = lab_cluster()
    node = base.pop("nodes")[0]
    del base["name"], base["network"]["vip"]
    (project / "shared").mkdir(exist_ok=True)
    (project / "shared/base.yaml").write_text(yaml.safe_dump(base | {"allowSchedulingOnControlPlanes": True}))
    for number, (name, earlier) in enumerate(after.items(), 31):
        nodes = [node | {"name": f"{name.lower()}-1", "address": f"127.0.10.{number}"}]
        cluster = {"extends": "shared/base.yaml", "name": name.lower(), "rollout": {"after": earlier}, "nodes": nodes}
        text = yaml.safe_dump({"config": {"talos-stacks:cluster": cluster}}, sort_keys=False)
        (project / f"Pulumi.{name}.yaml").write_text(text)
