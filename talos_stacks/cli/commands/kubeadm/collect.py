"""Collect the preflight's inputs from a running cluster: API objects and the API servers' certificates."""

import asyncio
from pathlib import Path

from talos_stacks.cli.commands.kubeadm.reading import from_cluster
from talos_stacks.clients.talos import https
from talos_stacks.migration.kubeadm.objects import Object, served_certificate
from talos_stacks.migration.kubeadm.preflight import LISTS
from talos_stacks.migration.kubeadm.static_pods import static_pods


def collect_from_cluster(kubeconfig: Path) -> tuple[Object, ...]:
    """Read everything that the preflight checks, without changing anything. Raises CliError."""
    objects = from_cluster(kubeconfig, LISTS)
    certificates = asyncio.run(https.certificates(pod.address for pod in static_pods(objects)))
    return (*objects, *(served_certificate(*entry) for entry in certificates.items()))
