"""The changes that an owner makes after an import, as the manual describes them."""

from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import yaml

from talos_stacks.cli.commands.raise_contract import report_text
from talos_stacks.engine.contract_raise.plan import RaisePlan, plan_raise, target_contract
from talos_stacks.engine.stack_file import read
from talos_stacks.machinery.releases.versions import Version, parse_tag
from tests.versions import CONTRACT, CONTRACT_1_12, CONTRACT_1_13, CONTRACT_1_14, NEXT_TALOS_PATCH, TALOS

RELEASES = {
    "v1.10": "v1.10.9",
    "v1.11": "v1.11.6",
    "v1.12": CONTRACT_1_12["talos"],
    "v1.13": CONTRACT_1_13["talos"],
    "v1.14": CONTRACT_1_14["talos"],
    CONTRACT: TALOS,
}
"""A release of each Talos minor version."""


@contextmanager
def editing(file: Path) -> Iterator[Any]:
    """Yield the cluster in a stack file, and write it back."""
    content = yaml.safe_load(file.read_text())
    yield content["config"]["talos-stacks:cluster"]
    file.write_text(yaml.safe_dump(content, sort_keys=False))


def upgrades_from(talos: str) -> list[str]:
    """Return the releases that lead to the newest Talos minor version, and at least one."""
    later = [release for release in RELEASES.values() if _version(release).contract > _version(talos).contract]
    return later or [NEXT_TALOS_PATCH]


def _version(tag: str) -> Version:
    version = parse_tag(tag)
    assert version
    return version


def next_raise(stack: str, project: Path) -> RaisePlan:
    """Plan the next raise, in which only new defaults may be left to accept."""
    file = read(stack, project)
    plan = plan_raise(file, target_contract(file, None), ())
    assert not plan.problems, report_text(plan)
    return plan


def new_worker(cluster: Any) -> dict[str, Any]:
    """Return the entry of a further worker, which is like the last node."""
    peer = cluster["nodes"][-1]
    address = max(IPv4Address(node["address"]) for node in cluster["nodes"]) + 1
    return {**peer, "name": "added", "role": "worker", "address": str(address)}
