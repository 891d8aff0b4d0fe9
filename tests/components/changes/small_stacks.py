"""Describe a small stack in one row of a table. The fixture ``between`` compares two of them."""

import json
from collections.abc import Iterable, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

from talos_stacks.machineconfig import Plan, make_plan
from tests.e2e.support.small import small_cluster

HOLD, RETIRE = {"hold": True}, {"retire": True}
THREE = "cp1 cp2 cp3 w1"


class Small:
    """The node ``cpN`` is a control plane at 10.30.0.1N, and ``wN`` is a worker at 10.30.0.2N.

    ``keys`` has the values of dotted stack file keys, where None removes one. ``patches`` has the text of each file.
    """

    def __init__(
        self,
        names: str = "cp1 w1",
        keys: Mapping[str, Any] = frozendict(),
        patches: Mapping[str, str] = frozendict(),
        kind: str = "bare-metal",
        **keys_of_nodes: Mapping[str, Any],
    ) -> None:
        self.patches = dict(patches)
        self.cluster = small_cluster(kind) | {"manifests": {}, "images": {"default": {}}}
        self.cluster["network"] |= {"vip": "10.30.0.5", **({"interface": "eth0"} if kind == "bare-metal" else {})}
        control_plane, worker = self.cluster["nodes"]
        self.cluster["nodes"] = []
        for name in names.split():
            template, tens = (control_plane, 1) if name.startswith("cp") else (worker, 2)
            own = {"name": name, "address": f"10.30.0.{tens}{name[-1]}", **keys_of_nodes.get(name, {})}
            self.cluster["nodes"].append(template | own)
        for key, value in keys.items():
            *parents, last = key.split(".")
            parent = self.cluster
            for step in parents:
                parent = parent.setdefault(step, {})
            if value is None:
                del parent[last]
            else:
                parent[last] = deepcopy(value)

    @property
    def identity(self) -> str:
        return json.dumps([self.cluster, self.patches])

    def plan(self, project: Path) -> Plan:
        """Write the patches into an empty folder, and return the plan."""
        (project / "talos-stacks.json").write_text("{}")
        for name, text in self.patches.items():
            file = project / "patches" / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(f"{text}\n")
        return make_plan(deepcopy(self.cluster), patches=project / "patches")


def waivers(*checks: str, **keys: str) -> dict[str, Any]:
    return {"waivers": [{"check": check, "reason": "planned", **keys} for check in checks]}


def assert_reports(found: Iterable[object], *parts: str) -> None:
    """Assert that there is one finding or note for each part that is not empty, and that it contains that part."""
    lines, expected = list(map(str, found)), list(filter(None, parts))
    assert len(lines) == len(expected), lines
    assert all(part in line for part, line in zip(expected, lines, strict=True)), lines
