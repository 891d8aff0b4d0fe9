"""What a preflight asks of a living cluster: lists of the API, and the certificates that API servers show."""

import asyncio
from pathlib import Path

from talos_stacks.cli.kubeadm.reading import from_cluster
from talos_stacks.clients.talos import https
from talos_stacks.migration.kubeadm.objects import Object, shown
from talos_stacks.migration.kubeadm.preflight import LISTS
from talos_stacks.migration.kubeadm.static_pods import static_pods


def living(kubeconfig: Path) -> tuple[Object, ...]:
    """Ask for everything that a preflight looks at, and change nothing; raises CliError."""
    objects = from_cluster(kubeconfig, LISTS)
    found = asyncio.run(https.certificates(pod.address for pod in static_pods(objects)))
    return (*objects, *(shown(*each) for each in found.items()))
