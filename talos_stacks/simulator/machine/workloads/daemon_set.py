"""The rolling update of a DaemonSet that has a pod on every Node.

Source: a recording of kube-proxy on Kubernetes 1.34. The pod on a dead Node never terminates, and counts against
``maxUnavailable`` until that Node is deleted.
"""

import math
from collections.abc import Mapping
from typing import Any

POD_REPLACEMENT = 10.0  # simulated seconds


class DaemonSetRollout:
    """The pods of one DaemonSet. They change only when its status is read."""

    def __init__(self) -> None:
        self._templates: dict[str, object] = {}  # by Node
        self._generation, self._step = 0, 0

    def advance(self, daemon_set: Mapping[str, Any], alive: Mapping[str, bool], now: float) -> dict[str, int]:
        """Replace the pods that are due, and return the status. ``alive`` has an entry for each Node."""
        template, generation = daemon_set["spec"].get("template"), daemon_set["metadata"]["generation"]
        step, available = int(now / POD_REPLACEMENT), sum(alive.values())
        elapsed = step - self._step if generation == self._generation else 0
        self._generation, self._step = generation, step
        self._templates = {name: self._templates.get(name, template) for name in alive}
        at_once = max(_max_unavailable(daemon_set["spec"], len(alive)) - (len(alive) - available), 0)
        outdated = [name for name in alive if alive[name] and self._templates[name] != template]
        self._templates |= dict.fromkeys(outdated[: at_once * elapsed], template)
        return {
            "currentNumberScheduled": len(alive),
            "desiredNumberScheduled": len(alive),
            "numberAvailable": available,
            "numberMisscheduled": 0,
            "numberReady": available,
            "numberUnavailable": len(alive) - available,
            "observedGeneration": generation,
            "updatedNumberScheduled": sum(current == template for current in self._templates.values()),
        }


def _max_unavailable(spec: Mapping[str, Any], nodes: int) -> int:
    strategy = spec.get("updateStrategy", {})
    if strategy.get("type") == "OnDelete":
        return 0
    limit = strategy.get("rollingUpdate", {}).get("maxUnavailable", 1)
    return math.ceil(nodes * int(limit.removesuffix("%")) / 100) if isinstance(limit, str) else int(limit)
