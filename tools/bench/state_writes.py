"""Measure what each worker adds to the state, and how often it makes Pulumi write the state."""

import json
from itertools import pairwise
from typing import Any

from tools.bench.day_two_results import StateResult
from tools.bench.stage import BenchLab

_RETAIN = {"PULUMI_DIY_BACKEND_RETAIN_CHECKPOINTS": "true"}
"""Makes Pulumi copy each state that it writes to a file whose suffix is the time."""


def measure_state(stage: BenchLab) -> StateResult:
    """Create the lab's cluster. A write is a worker's if it begins or ends an operation on one of its resources."""
    stage.up(_RETAIN)
    workers = stage.workers
    copies = sorted(stage.state_file.parent.glob(f"{stage.state_file.name}.*[0-9]"))
    pending = (_pending_urns(json.loads(copy.read_bytes()), workers) for copy in copies)
    writes = sum(before != after for before, after in pairwise(pending))
    state = json.loads(stage.state_file.read_bytes())
    whole, rest = (json.dumps(value, separators=(",", ":")) for value in (state, _without(state, workers)))
    return StateResult(
        len(stage.topology["nodes"]),
        (len(whole) - len(rest)) / len(workers),
        writes / len(workers),
        sum(copy.stat().st_size for copy in copies),
    )


def _pending_urns(state: dict[str, Any], names: set[str]) -> set[str]:
    operations = state["checkpoint"]["latest"].get("pending_operations", ())
    return {operation["resource"]["urn"] for operation in operations if _is_of(operation["resource"], names)}


def _without(value: Any, names: set[str]) -> Any:
    """Remove the resources of these nodes, and the entries that other resources have for them."""
    if isinstance(value, dict):
        return {key: _without(item, names) for key, item in value.items()}
    if isinstance(value, list):
        return [_without(item, names) for item in value if not _is_of(item, names)]
    return value


def _is_of(item: Any, names: set[str]) -> bool:
    name = item.get("urn", item.get("node")) if isinstance(item, dict) else item
    return isinstance(name, str) and name.rpartition("::")[2] in names
