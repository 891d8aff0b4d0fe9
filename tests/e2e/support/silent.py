"""``python -m tests.e2e.support.silent KUBECONFIG NODE``: wait until Kubernetes knows that a Node sends no heartbeats."""

import asyncio
import contextlib
import sys

from talos_stacks.clients.kubernetes import KubernetesError
from tests.e2e.support.nodes import listed
from tests.waiting import eventually


def is_silent():
    with contextlib.suppress(KubernetesError):
        return any(node.name == sys.argv[2] and not node.heard for node in asyncio.run(listed()))


if __name__ == "__main__":
    eventually(is_silent, within=300, what=f"a silent Node {sys.argv[2]}", every=1.0)
