"""Give the nodes their new registry settings before they pull the images of an upgrade."""

import asyncio
from dataclasses import replace
from functools import partial

import pulumi

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.core.trees import is_within
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.machineconfig.impact import Effect, effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.network_changes import NETWORK_KINDS
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.releases.versions import parse_tag
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.topology import Node

from .amendment import Amendment
from .context import RolloutContext, RolloutPart
from .planner import Planner

_KINDS = ("RegistryMirrorConfig", "RegistryAuthConfig", "RegistryTLSConfig", "ImageVerificationConfig")
_SETTINGS = (("machine", "registries"), ("ImageVerificationConfig",))
_PREREQUISITES = (
    *(("machine", field) for field in ("env", "files", "network")),
    *((kind,) for kind in ("TrustedRootsConfig", *NETWORK_KINDS)),
)
"""What a new mirror may depend on: a proxy, a CA, a name server or a route. These need a reboot or their own gates."""


class PullSettings(RolloutPart):
    """The rest of a node's config follows its upgrades, which would never pass with a mirror that has moved."""

    def __init__(self, context: RolloutContext, planner: Planner) -> None:
        super().__init__(context)
        self._planner = planner

    async def apply_to_all(self, kind: StepKind) -> None:
        """Amend the nodes that take a step of this kind. A partial update must not change those that it leaves out."""
        if not is_partial_update(pulumi.get_stack()):
            nodes = [node for node in self._topology.nodes if await self._planner.has_step(node, kind)]
            await asyncio.gather(*map(self.apply, nodes))

    async def apply(self, node: Node) -> None:
        """Amend one node if it responds. A failure is only a warning, because the old settings may still work."""
        desired = await self._registry.config_of(node.name)
        if not desired or not self._can_go_first(node, desired):
            return
        extend = partial(with_pull_settings, desired=parse_shared(desired))
        amendment = Amendment("its new registry settings", extend, extend)
        try:
            await amendment.apply_if_reachable(node, await self._credentials(), self._wait_options)
        except (NotReady, TalosError) as error:
            pulumi.log.warn(f"{error}; {node.name} pulls with its old registry settings")

    def _can_go_first(self, node: Node, desired: str) -> bool:
        """Return whether the registry settings change, and will work without a reboot and without any other change."""
        applied, installed = self._state.nodes.get(node.name), self._state.releases.get(node.name)
        if applied is None:
            return False
        running = (installed and parse_tag(installed.version)) or self._topology.talos_of(node)
        effects = effects_of_texts(applied.text, desired, running.minor)
        own = [effect for effect in effects if is_within(effect.setting, *_SETTINGS)]
        needs_reboot = any(effect.impact is Impact.REBOOT for effect in own)
        return bool(own) and not needs_reboot and not any(map(_is_prerequisite, effects))


def _is_prerequisite(effect: Effect) -> bool:
    """An effect without a location is a change of the config's format."""
    return effect.location is None or is_within(effect.setting, *_PREREQUISITES)


def with_pull_settings(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with the mirrors, credentials, TLS settings and signature rules of ``desired``."""
    if _pull_settings(current) == _pull_settings(desired):
        return current
    documents = {doc.id: doc.copy() for doc in current.documents if doc.kind not in _KINDS}
    documents |= {doc.id: doc for doc in desired.documents if doc.kind in _KINDS}
    machine = documents["v1alpha1", ""].values["machine"]
    machine.pop("registries", None)
    if registries := desired.v1alpha1["machine"].get("registries"):
        machine["registries"] = registries
    return replace(current, documents=tuple(documents.values()))


def _pull_settings(config: Configuration) -> tuple[object, object]:
    documents = {doc.id: doc.values for doc in config.documents if doc.kind in _KINDS}
    return config.v1alpha1["machine"].get("registries") or {}, documents
