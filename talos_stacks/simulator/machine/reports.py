"""What kubelets and API servers report about themselves to Kubernetes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Reports:
    """The last reports that etcd has stored before an alarm. Otherwise the lab derives them from the machines.

    Attributes:
        reporting: The names of the Nodes whose kubelet was reporting.
        api_servers: The endpoints of the Service ``kubernetes``.
        mirror_pods: The mirror pods of each control plane component.
    """

    reporting: frozenset[str]
    api_servers: Sequence[str]
    mirror_pods: Mapping[str, Sequence[dict[str, Any]]]

    def start_time(self, app: str, hostname: str) -> str:
        """Return the start time of a node's mirror pod, or "" if it has none."""
        for pod in self.mirror_pods.get(app, ()):
            if pod["spec"]["nodeName"] == hostname:
                return str(pod["status"]["startTime"])
        return ""
