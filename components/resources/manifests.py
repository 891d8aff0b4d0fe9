"""The bootstrap manifests of a cluster: a resource of this project's own provider."""

import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any

import pulumi

from talos_stacks.clients.talos.manifests import declared
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machineconfig.placeholder import all_shown
from talos_stacks.machineconfig.redaction import looks_secret, looks_secret_in_a_manifest

from ..nodes.base import ProvisionedNode
from .node import PACKAGE

_SECRET = re.compile(r"(?:^|[{,])[\s-]*[\"']?kind[\"']?\s*:\s*[\"']?Secret\b", re.MULTILINE)
"""An object that is there to hold secrets, whatever they look like."""


class Manifests(pulumi.CustomResource):
    """What Talos makes in Kubernetes. Machines only make what is missing: all else of a change is done here."""

    def __init__(
        self,
        plan: Plan,
        machines: Mapping[str, ProvisionedNode],
        configurations: Mapping[str, pulumi.Output[str]],
        living: bool,
        opts: pulumi.ResourceOptions,
    ) -> None:
        """Take what is wanted from the configurations of the control planes, by node name.

        ``living``: the cluster was there before this run.
        """
        topology = plan.topology
        names = [node.name for node in topology.controlplanes]
        # The configurations are secrets as a whole. What the files say in clear of manifests may be seen.
        texts = pulumi.Output.unsecret(pulumi.Output.all(*(configurations[each] for each in names)))
        properties: dict[str, pulumi.Input[Any]] = {
            "controlPlanes": [{"node": each, "address": machines[each].address} for each in names],
            "talos": str(topology.versions.talos),
            "settings": texts.apply(_settings),
            "manifests": texts.apply(partial(_manifests, shown(plan))),
            "timeout": topology.rollout.timeout,
            "living": living,
        }
        super().__init__(f"{PACKAGE}:index:Manifests", "manifests", properties, opts)


def shown(plan: Plan) -> dict[str, str]:
    """Return the manifests whose names may be shown, by name, with their texts; empty where the text may not."""
    found: dict[str, str] = {}
    for node in plan.topology.controlplanes:
        final = made(plan.topology, node, plan.patches[node.name])
        for name, text in declared(final.text).manifests.items() if isinstance(final, Final) else ():
            if _is_open(name):
                found[name] = text if _may_be_seen(text) else ""
    return found


def _is_open(text: str) -> bool:
    return all_shown(text) == text and not looks_secret((), text)


def _may_be_seen(text: str) -> bool:
    """Whether an inline manifest, or the URL of one, asks for no secret and has none in clear."""
    if "\n" not in text:
        return _is_open(text) and not _SECRET.search(text)
    return all_shown(text) == text and not _SECRET.search(text) and not looks_secret_in_a_manifest(text)


def _manifests(open_ones: Mapping[str, str], texts: Sequence[str]) -> dict[str, pulumi.Input[str]]:
    """Return each manifest by its name: its text, or a digest that is a secret too."""
    everything = {name: text for each in reversed(texts) for name, text in declared(each).manifests.items()}
    hidden = sorted(everything.keys() - open_ones.keys())
    found: dict[str, pulumi.Input[str]] = {}
    for name, text in everything.items():
        key = name if name in open_ones else f"(secret {hidden.index(name) + 1})"
        found[key] = text if text and open_ones.get(name) == text else pulumi.Output.secret(_digest((name, text)))
    return found


def _settings(texts: Iterable[str]) -> pulumi.Output[str]:
    return pulumi.Output.secret(_digest(sorted({declared(each).settings for each in texts})))


def _digest(texts: Iterable[str]) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()
