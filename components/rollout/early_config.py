"""Apply a part of a node's next config early, because a step before its ConfigurationApply needs that part.

An upgrade needs its kernel and registry settings, and a joining node needs a way through the others' firewalls.
Applying the existing nodes' whole configs first would not do. A config may need a reboot, for which etcd needs the
joining node's vote. It may only be staged. And a retiring node gets no config, although it is still an etcd member.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

import pulumi

from talos_stacks.clients.talos import ApplyMode, Credentials, NotReady, TalosError
from talos_stacks.clients.talos.errors import NO_RESPONSE
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.core import progress
from talos_stacks.core.trees import is_within
from talos_stacks.engine.invocation import is_partial_update
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.lifecycle.health.conditions import API_RESPONDS
from talos_stacks.lifecycle.health.polling import WaitOptions, all_of, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.config_trial import settled_configs
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.machineconfig.checks.boot_image import EXTENSION_FILES
from talos_stacks.machineconfig.firewall import RULE_KIND, RuleSet, with_sources
from talos_stacks.machineconfig.impact import NO_KEXEC, Effect, effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machineconfig.network_changes import NETWORK_KINDS
from talos_stacks.machineconfig.version_changes.table import changes_between
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration, validate
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.releases.talos_features import uses_uki_cmdline
from talos_stacks.machinery.releases.versions import Contract, parse_tag
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.topology import Node, Topology

from .context import Planner, RolloutContext, RolloutPart

_TIMEOUT = 30.0  # seconds for a node that has just responded
_UPGRADE_KINDS = ("ExtensionServiceConfig", "KernelModuleConfig")
_ARGUMENTS, _USES_IMAGE = "extraKernelArgs", "grubUseUKICmdline"
_UPGRADE_FIELDS = (("machine", "kernel", "modules"), ("machine", "install", _ARGUMENTS), NO_KEXEC)
_REGISTRY_KINDS = ("RegistryMirrorConfig", "RegistryAuthConfig", "RegistryTLSConfig", "ImageVerificationConfig")
_REGISTRY_SETTINGS = (("machine", "registries"), ("ImageVerificationConfig",))
_PREREQUISITES = (
    *(("machine", field) for field in ("env", "files", "network")),
    *((kind,) for kind in ("TrustedRootsConfig", *NETWORK_KINDS)),
)
"""What a new mirror may depend on: a proxy, a CA, a name server or a route. These need a reboot or their own gates."""


@dataclass(frozen=True)
class Amendment:
    """An addition to the config that a node has. It needs no reboot, and a staged config stays staged."""

    description: str
    """Completes "applying" in messages."""
    extend: Callable[[Configuration], Configuration]
    """Extends the config on disk, which is also the active one unless it is staged."""
    extend_active: Callable[[Configuration], Configuration]
    """Extends the active config of a node that has staged another."""

    async def apply(self, machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> None:
        """Extend the node's config, unless it already has the addition. Raises NotReady and TalosError."""
        steps: dict[ApplyMode, str] = {}  # A retry must not read the configs again: the first step unstages one.

        async def attempt() -> Unmet | None:
            nonlocal steps
            try:
                client = await client_pool.client(machine)
                if not steps:
                    if isinstance(configs := await settled_configs(client), Unmet):
                        return configs
                    steps = self._plan((await client.version()).tag, configs)
                if steps:
                    wait_options.report(progress.activity(machine, f"applying {self.description}"))
                for mode, text in steps.items():
                    await client.apply(text, mode=mode)
            except TalosError as error:
                if error.code not in NO_RESPONSE:
                    raise
                return Unmet(error.message, error.hint, f"the node to accept {self.description}")
            return None

        async with wait_options.client_pool(credentials) as client_pool:
            await poll_until(machine, attempt, wait_options)

    async def apply_if_reachable(
        self, machine: Addressable, credentials: Credentials, wait_options: WaitOptions
    ) -> bool:
        """Extend the node's config, or return False if the node does not respond now."""
        wait_options = replace(wait_options, timeout=min(wait_options.timeout, _TIMEOUT))
        async with wait_options.client_pool(credentials) as client_pool:
            if await API_RESPONDS.unmet(client_pool, machine):
                return False
        await self.apply(machine, credentials, wait_options)
        return True

    def _plan(self, version: str, configs: Mapping[str, str]) -> dict[ApplyMode, str]:
        active = parse_configuration(configs["v1alpha1"], version)
        stored = parse_configuration(configs.get("persistent", configs["v1alpha1"]), version)
        for_boot = self.extend(stored)
        for_now = for_boot if stored == active else self.extend_active(active)
        live = {ApplyMode.NO_REBOOT: for_now.text} if for_now != active else {}
        return live | ({ApplyMode.STAGED: for_boot.text} if for_boot != (for_now if live else stored) else {})


def installer_amendment(desired: str, applied: str, arguments: Sequence[str]) -> Amendment | None:
    """Return the settings of the installer and of new extensions from ``desired``, if there can be any.

    ``applied`` is the config in the state, and ``arguments`` are the new image's kernel arguments.
    """
    new, old = parse_shared(desired), parse_shared(applied, lenient=True)
    if not (arguments or _has_upgrade_settings(new) or _has_upgrade_settings(old)):
        return None
    return Amendment(
        "the config that its installer and extensions need",
        lambda current: with_installer_settings(with_extensions(current, new, old), new, arguments),
        lambda current: with_installer_settings(current, new, arguments),
    )


def version_amendment(desired: str, applied: Configuration, talos: Contract) -> Amendment | None:
    """Return the choices from ``desired`` that must hold when a node first boots the minor version ``talos``.

    ``applied`` is the config in the state, as the installed release reads it.
    """
    new = parse_shared(desired)
    if with_version_choices(applied, new, talos) == applied:
        return None
    return Amendment(
        f"the settings that it needs for Talos {talos}",
        lambda current: with_version_choices(current, new, talos),
        lambda current: current,
    )


def with_version_choices(current: Configuration, desired: Configuration, talos: Contract) -> Configuration:
    """Return ``current`` with the choices for the changes up to ``talos``. One that its release rejects must wait."""
    major, minor, patch = current.release
    for _, row in changes_between(Contract(major, minor), talos):
        if row.before_boot is None:
            continue
        extended = row.before_boot(current, desired)
        try:
            validate(parse_configuration(extended.text, f"v{major}.{minor}.{patch}"), "cloud")
        except ConfigError:
            continue
        current = extended
    return current


def _has_upgrade_settings(config: Configuration) -> bool:
    return any(map(_is_for_extension, config.documents)) or any(config.find(*field) for field in _UPGRADE_FIELDS)


def _is_for_extension(document: Document) -> bool:
    is_awaited = any(document.name in names for names in EXTENSION_FILES.values())
    return document.kind in _UPGRADE_KINDS or (document.kind == "EtcFileConfig" and is_awaited)


def with_installer_settings(current: Configuration, desired: Configuration, arguments: Sequence[str]) -> Configuration:
    """Return ``current`` with GRUB's new kernel arguments, and with the sysctl that a staged upgrade needs.

    The image's ``arguments`` are added even if ``desired`` lacks them, as the config of an imported node does.
    """
    wanted = desired.v1alpha1["machine"].get("install")
    if wanted is None:  # an UnattendedInstallConfig always uses the image's command line, and cannot stage
        return current
    documents = {document.id: document.copy() for document in current.documents}
    machine = documents["v1alpha1", ""].values["machine"]
    install = machine.setdefault("install", {})
    uses_image = bool(wanted.get(_USES_IMAGE)) and uses_uki_cmdline(current.release)
    if uses_image != bool(install.get(_USES_IMAGE)):
        install[_USES_IMAGE] = uses_image
    own = wanted.get(_ARGUMENTS) or ()
    for_grub = [] if uses_image else [*(argument for argument in arguments if argument not in own), *own]
    if for_grub != (install.get(_ARGUMENTS) or []):
        install[_ARGUMENTS] = for_grub
    if desired.find(*NO_KEXEC) == "1" != current.find(*NO_KEXEC):
        machine.setdefault("sysctls", {})[NO_KEXEC[-1]] = "1"
    return replace(current, documents=tuple(documents.values()))


def with_extensions(current: Configuration, desired: Configuration, applied: Configuration) -> Configuration:
    """Return ``current`` with the new extension documents and modules. They replace those of an earlier attempt."""
    applied_ids = {document.id for document in applied.documents}
    readable = (document for document in desired.documents if document.struct.since <= current.release)
    new = {doc.id: doc for doc in readable if _is_for_extension(doc) and doc.id not in applied_ids}
    documents = {document.id: document.copy() for document in current.documents} | new
    loaded = {module["name"] for module in current.find("machine", "kernel", "modules") or ()}
    modules = desired.v1alpha1["machine"].get("kernel", {}).get("modules", ())
    if missing := [module for module in modules if module["name"] not in loaded]:
        machine = documents["v1alpha1", ""].values["machine"]
        machine.setdefault("kernel", {}).setdefault("modules", []).extend(missing)
    return replace(current, documents=tuple(documents.values()))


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
        own = [effect for effect in effects if is_within(effect.setting, *_REGISTRY_SETTINGS)]
        needs_reboot = any(effect.impact is Impact.REBOOT for effect in own)
        return bool(own) and not needs_reboot and not any(map(_is_prerequisite, effects))


def _is_prerequisite(effect: Effect) -> bool:
    """An effect without a location is a change of the config's format."""
    return effect.location is None or is_within(effect.setting, *_PREREQUISITES)


def with_pull_settings(current: Configuration, desired: Configuration) -> Configuration:
    """Return ``current`` with the mirrors, credentials, TLS settings and signature rules of ``desired``."""
    if _pull_settings(current) == _pull_settings(desired):
        return current
    documents = {doc.id: doc.copy() for doc in current.documents if doc.kind not in _REGISTRY_KINDS}
    documents |= {doc.id: doc for doc in desired.documents if doc.kind in _REGISTRY_KINDS}
    machine = documents["v1alpha1", ""].values["machine"]
    machine.pop("registries", None)
    if registries := desired.v1alpha1["machine"].get("registries"):
        machine["registries"] = registries
    return replace(current, documents=tuple(documents.values()))


def _pull_settings(config: Configuration) -> tuple[object, object]:
    documents = {doc.id: doc.values for doc in config.documents if doc.kind in _REGISTRY_KINDS}
    return config.v1alpha1["machine"].get("registries") or {}, documents


class FirewallAccess(RolloutPart):
    """Adds the addresses of joining nodes to the running rules. Each node's ConfigurationApply then replaces them."""

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context)
        deployed = self._state.nodes.values()
        known = {node.address for node in deployed}
        known.update(str(move.node.address) for move in pending_moves(self._topology, self._state))  # admitted by now
        self._joining = [node for node in self._topology.nodes if str(node.address) not in known]
        firewalled = (
            node for node in deployed if node.configuration.of_kind(RULE_KIND) and node.name not in context.held
        )
        self._pending = list(firewalled) if self._joining else []

    async def open_all(self) -> None:
        """Extend the rules of all nodes that respond. No node may hold a rollout slot yet.

        A failure is only a warning, because this update may repair the node.
        """

        async def try_open(member: AppliedConfig) -> None:
            try:
                await self._open(member)
            except (NotReady, TalosError) as error:
                pulumi.log.warn(f"{error}; the firewall of {member.name} may block new nodes until its config changes")

        await asyncio.gather(*map(try_open, self._pending))

    async def open_control_planes(self) -> None:
        """Retry the control planes that `open_all` missed, while holding their slot. Raises NotReady and TalosError."""
        await all_of(self._open(member) for member in self._pending if member.is_controlplane)

    async def _open(self, member: AppliedConfig) -> None:
        desired = await self._registry.config_of(rules_source(self._topology, member)) or member.text
        if desired == member.text and member.mode != "staged":
            return
        amendment = admission(self._joining, desired)
        if await amendment.apply_if_reachable(member, await self._credentials(), self._wait_options):
            self._pending.remove(member)


def admission(nodes: Sequence[Node], desired: str) -> Amendment:
    """Return the amendment that lets these nodes through a firewall, as far as the ``desired`` config does."""
    addresses = [address for node in nodes for address in node.addresses]
    extend = partial(with_sources, desired=RuleSet.of(parse_configuration(desired)), addresses=addresses)
    return Amendment(f"the firewall rules for {join_names((node.name for node in nodes), limit=3)}", extend, extend)


def rules_source(topology: Topology, member: AppliedConfig) -> str:
    """Return the node whose next config has the rules for this one: itself, or if it retires, another with its role."""
    peers = [node.name for node in topology.nodes if node.is_controlplane == member.is_controlplane]
    return member.name if member.name in peers else next(iter(peers), "")
