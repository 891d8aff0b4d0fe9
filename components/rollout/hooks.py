"""When a machine may change: the health gates between the steps of an update.

The gates are resource hooks, which run in the program's own process and never at preview. There is one before each
change as well as after it: a change whose gate failed afterwards is recorded as done, so it is the next run's gate that
finds the machine still down, before another one is touched.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from functools import cached_property, partial

import pulumi

from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError, etcd, vip
from talos_stacks.clients.talos.cluster import wait_cluster
from talos_stacks.clients.talos.conditions import ANSWERS, Unmet
from talos_stacks.clients.talos.errors import SILENT
from talos_stacks.clients.talos.polling import Patience, label, saying, until_met, wait_for_answer
from talos_stacks.clients.talos.quorum import Step
from talos_stacks.lifecycle.node.spec import Outage, Task
from talos_stacks.lifecycle.node.spec import task as task_fields
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.impact import Impact, effects_of
from talos_stacks.topology import KubeadmNode, Node, Topology
from talos_stacks.versions import read_version

from ..changes.config_impact import configuration_in
from ..resources.node import control_planes, task
from ..state.deployed import Record
from .dead_member import remove_dead_member
from .dry_run import check_configuration
from .extension_config import configure_extensions
from .first_configuration import leave_maintenance_mode
from .image_drift import refuse_moved_images
from .migration_gates import BeforeTakingOver
from .scheduler import LOOK, Turns
from .upgrade_preflight import BeforeUpgrade

_REBOOTING = ("auto", "reboot")
"""The apply modes in which a machine may reboot for its configuration."""
_FIRST_LOOK = 20
"""Seconds in which control planes say whether they have etcd: enough for each call to have its usual time."""


class Rollout:
    """Lets control planes change one at a time and workers in batches, each only while the others are healthy.

    A machine that gets its first configuration before the cluster lives waits for nobody. Once a control plane runs
    etcd the cluster lives: then every change and every new machine takes its turn, control planes before workers.
    """

    def __init__(
        self,
        topology: Topology,
        schematics: Mapping[str, str],
        credentials: pulumi.Output[Credentials],
        leaving: Sequence[Node | KubeadmNode] = (),
        record: Record | None = None,
    ) -> None:
        """Plan nothing yet; ``schematics`` are the ids by node, ``credentials`` is the os:admin identity.

        ``leaving`` are control planes that retire at the end of the run: until then they are members, unless dead.
        ``record`` says what was applied, and how far a move from kubeadm has come.
        """
        record = record or Record()
        to_come = {node.name for node in topology.nodes if topology.move} - record.joined
        self._topology = topology
        self._applied = record.nodes
        self._planes = (*topology.controlplanes, *leaving)
        self._schematics = schematics
        self._secret = credentials
        self._patience = Patience(timeout=topology.rollout.timeout, report=pulumi.log.info)
        self._turns = Turns(topology, leaving, self._credentials, self._patience, to_come)
        self._before_upgrade = BeforeUpgrade(topology, self._planes, schematics, self._credentials, self._patience)
        self._before_taking_over = BeforeTakingOver(
            topology, self._planes, self._credentials, self._patience, record.departures
        )
        self._retiring = next((node for node in leaving if isinstance(node, Node)), None)
        self._dead_removed: asyncio.Task[None] | None = None
        self._upgrades_began = False
        self._configurations: Mapping[str, pulumi.Output[str]] = {}
        self._cordoned: dict[str, Callable[[Patience], Awaitable[bool]]] = {}
        self._were_ready: set[str] = set()  # before the reboot for their configuration
        self._votes: dict[str, AsyncExitStack] = {}
        self._ends: list[pulumi.Resource] = []
        self._living: asyncio.Task[bool | None] | None = None
        self._with_the_provider: dict[str, asyncio.Task[None]] = {}

    def nodes_have(
        self, memberships: Mapping[str, pulumi.Resource], configurations: Mapping[str, pulumi.Output[str]]
    ) -> None:
        """Name both by node. A membership that is replaced ends before anything else changes."""
        self._configurations = configurations
        self._ends = [memberships[node.name] for node in self._topology.controlplanes]

    @cached_property
    def machine_gates(self) -> pulumi.ResourceHookBinding:
        """The gates around a change of a machine itself, such as its memory: the platform reboots it.

        They know the node by the name of the resource, so that all machines share them: every hook costs the engine
        and the program a server.
        """
        return pulumi.ResourceHookBinding(
            before_update=[pulumi.ResourceHook("a machine may change", self._machine_changes)],
            after_update=[pulumi.ResourceHook("a machine is back", self._changed)],
            on_error=[pulumi.ErrorHook("a machine failed", self._failed)],
        )

    def configuration_gates(self, told: pulumi.ResourceHook) -> pulumi.ResourceHookBinding:
        """Return the gates around each change of a configuration, after the hook ``told``, and around a join."""
        return pulumi.ResourceHookBinding(
            before_create=[pulumi.ResourceHook("a node may join", self._joining)],
            before_update=[told, pulumi.ResourceHook("a node may change", self._changing_configuration)],
            after_create=[pulumi.ResourceHook("a node has joined", self._joined)],
            after_update=[pulumi.ResourceHook("a node is back", self._reconfigured)],
            on_error=[pulumi.ErrorHook("a node failed", self._failed)],
        )

    @cached_property
    def release_gates(self) -> pulumi.ResourceHookBinding:
        """The gates around an upgrade of Talos, which the first run on a living cluster may be too; shared likewise."""
        upgrading = pulumi.ResourceHook("a machine may be upgraded", self._upgrading)
        upgraded = pulumi.ResourceHook("a machine is upgraded", self._changed)
        return pulumi.ResourceHookBinding(
            before_create=[upgrading],
            before_update=[upgrading],
            after_create=[upgraded],
            after_update=[upgraded],
            on_error=[pulumi.ErrorHook("an upgrade failed", self._failed)],
        )

    def departure_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate before a machine of kubeadm's goes: one that leaves its address goes before any joins."""

        async def begin(_: pulumi.ResourceHookArgs) -> None:
            await self._before_taking_over.begin()

        return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("a machine may go", begin)])

    async def let_the_sick_go_first(self, node: Node, *, upgrade: bool) -> None:
        """Wait as its gate would for those that come before a node: in an ``upgrade`` also those left half way."""
        await self._turns.let_the_sick_go_first(node, await self._before_upgrade.half_way() if upgrade else ())

    async def sick_among(self, nodes: Sequence[Node]) -> frozenset[str]:
        """Look now which of these machines are not healthy, by name; the gates look for themselves."""
        return await self._turns.sick_among(nodes)

    async def is_configured(self, node: Node) -> bool:
        """Look once whether a machine answers as one of this cluster."""
        async with LOOK.fleet(await self._credentials()) as fleet:
            return await ANSWERS.unmet(fleet, node) is None

    async def _upgrading(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        if await self.living() is False or await self._answers(node):
            return
        await self._no_control_plane_leaves()
        unfinished = await self._before_upgrade.done()
        if not self._upgrades_began:
            self._upgrades_began = True
            self._turns.forget_sick_workers()
        # The provider asks the arithmetic itself, right before it reboots the machine.
        await self._turns.begin(node, self._services_can_start, unfinished=unfinished)

    async def _services_can_start(self, node: Node) -> None:
        """The configuration follows the upgrade, but a boot does not end before each extension has its own."""
        wanted, applied = self._configurations.get(node.name), self._applied.get(node.name)
        if wanted and applied:
            text = await wanted.future() or ""
            await configure_extensions(node, text, applied.text, await self._credentials(), self._patience)

    async def _no_control_plane_leaves(self) -> None:
        """Wait until those that are replaced have left: two that go at the same time could be one too many.

        A machine that joins does not wait for that: the next one leaves only when it votes.
        """
        await self._no_dead_member_retires()
        await asyncio.gather(*(resource.urn.future() for resource in self._ends))

    async def _no_dead_member_retires(self) -> None:
        """Once a run, before its first turn."""
        if self._retiring:
            credentials = await self._credentials()
            if self._dead_removed is None:
                remove = remove_dead_member(self._topology, self._retiring, credentials)
                self._dead_removed = asyncio.create_task(remove)
            await asyncio.shield(self._dead_removed)

    async def _machine_changes(self, args: pulumi.ResourceHookArgs) -> None:
        if await self.living() is not False:
            await self._no_dead_member_retires()
            await self._turns.begin(self._topology.node(args.name), spared=self._spends_the_vote)
        self._leave_to_the_provider(self._topology.node(args.name))

    async def _spends_the_vote(self, node: Node) -> None:
        """Let no control plane leave until the platform is done: nothing shows that this one is about to stop."""
        from talos_stacks.lifecycle.node.quorum_lock import spare_vote  # a preview asks no machine

        async with AsyncExitStack() as held:
            await held.enter_async_context(spare_vote(node, await self._credentials(), self._patience))
            await self._may_go_down(node)
            self._votes[node.name] = held.pop_all()

    async def _joining(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        if await self.living():
            await self._no_dead_member_retires()
            await self._turns.begin(node, partial(self._first_configuration, args), joins=True)
        elif await self._answers(node):
            await leave_maintenance_mode(node, args.new_inputs, await self._credentials(), self._patience)
        self._leave_to_the_provider(node)

    async def _joined(self, args: pulumi.ResourceHookArgs) -> None:
        await self._changed(args)
        node, move = self._topology.node(args.name), self._topology.move
        if move and any(old.address == node.address for old in move.control_planes):
            await self._before_taking_over.serving(node)

    async def _first_configuration(self, args: pulumi.ResourceHookArgs, node: Node) -> None:
        if self._topology.move:
            await self._before_taking_over.joining(node)
        await self._next_configuration(args, node)

    async def _next_configuration(self, args: pulumi.ResourceHookArgs, node: Node) -> None:
        if self._topology.move and NodeFacts(self._topology, node).vip:
            await self._before_taking_over.taking_the_vip(node)
        await self._configuration(args, node)
        if node.is_controlplane and self._topology.rollout.apply_mode != "staged":
            await self._hand_off_vip(node, await configuration_in(args.new_inputs))

    async def _hand_off_vip(self, node: Node, configuration: str) -> None:
        """Move the VIP to another control plane if this configuration can restart the node's API server."""
        applied = self._applied.get(node.name)
        if applied is None or sum(plane.name in self._applied for plane in self._topology.controlplanes) < 2:
            return
        effects = effects_of(applied.text, configuration, self._topology.talos_of(node).minor)
        if any(effect.impact in (Impact.SERVICE, Impact.IDENTITY) for effect in effects):
            async with self._patience.fleet(await self._credentials()) as fleet:
                await vip.hand_off(fleet, node, self._patience)

    async def _changing_configuration(self, args: pulumi.ResourceHookArgs) -> None:
        node = self._topology.node(args.name)
        if await self.living() is not False and not await self._follows_its_upgrade(node, args):
            await self._no_control_plane_leaves()
            await self._turns.begin(node, partial(self._next_configuration, args))
        self._leave_to_the_provider(node)

    async def _follows_its_upgrade(self, node: Node, args: pulumi.ResourceHookArgs) -> bool:
        """Whether only the name of the installer changes, which nothing that runs reads: that needs no turn.

        The machine is asked too, because undoing an edit by hand could reboot it.
        """
        applied = self._applied.get(node.name)
        if applied is None or not applied.differs_by_installer_only(await configuration_in(args.new_inputs)):
            return False
        try:
            async with LOOK.fleet(await self._credentials()) as fleet:
                return await (await fleet.client(node)).machine_configuration() == applied.text
        except TalosError:
            return False

    def _leave_to_the_provider(self, node: Node) -> None:
        """Say every now and then that it is the provider that is waited for: it says nothing itself."""

        async def say() -> None:
            line = f"{label(node)}: still waiting for the provider to change it"
            async with saying(pulumi.log.info, lambda waited: f"{line} after {waited:.0f} s"):
                await asyncio.Event().wait()

        self._with_the_provider[node.name] = asyncio.create_task(say())

    async def _provider_is_done(self, name: str) -> None:
        if held := self._votes.pop(name, None):
            await held.aclose()
        if heartbeat := self._with_the_provider.pop(name, None):
            heartbeat.cancel()

    async def _reconfigured(self, args: pulumi.ResourceHookArgs) -> None:
        await self._changed(args, reconfigured=True)

    async def _changed(self, args: pulumi.ResourceHookArgs, *, reconfigured: bool = False) -> None:
        await self._provider_is_done(args.name)
        node = self._topology.node(args.name)
        patience = LOOK
        try:
            await self._turns.finish(node, ready=args.name in self._were_ready, reconfigured=reconfigured)
            patience = self._patience  # the node is healthy, so the Kubernetes API is worth waiting for
        finally:
            await self._uncordoned(args.name, patience)

    async def _uncordoned(self, name: str, patience: Patience) -> None:
        """Take a cordon back for which there was no Kubernetes API before the apply."""
        if (let_pods_come := self._cordoned.pop(name, None)) and not await let_pods_come(patience):
            pulumi.log.warn(f"{name}: may still be cordoned; `kubectl uncordon {name}` lets pods come again")

    async def _failed(self, args: pulumi.ErrorHookArgs) -> bool:
        await self._provider_is_done(args.name)
        self._turns.end(self._topology.node(args.name), failed=True)
        await self._uncordoned(args.name, LOOK)
        return False

    def cluster_gate(self) -> pulumi.ResourceHookBinding:
        """Return the gate before the kubeconfig of a new cluster: every machine is up, every control plane votes."""

        async def healthy(_: pulumi.ResourceHookArgs) -> None:
            credentials = await self._credentials()
            topology = self._topology
            leaving = topology.move.control_planes if topology.move else ()
            await wait_cluster(
                topology.controlplanes, topology.workers, credentials, patience=self._patience, leaving=leaving
            )

        return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("the cluster is healthy", healthy)])

    async def living(self) -> bool | None:
        """Look once a run whether etcd exists: None when not all control planes say and none says yes.

        A first configuration is held up by yes only: machines of a new cluster are still booting. A change passes
        freely on no only: a cluster that cannot be reached may live. One that is taken over does, whatever it says,
        and is looked at for machines that went back: it raises ``pulumi.RunError`` for them.
        """
        if self._topology.move:
            await self._before_taking_over.nobody_went_back()
            return True
        if self._living is None:
            self._living = asyncio.create_task(self._look())
        return await asyncio.shield(self._living)

    async def _look(self) -> bool | None:
        patience = Patience(timeout=min(_FIRST_LOOK, self._patience.timeout))
        return (await etcd.existence(self._planes, await self._credentials(), patience=patience)).yes

    async def _answers(self, node: Node) -> bool:
        """Wait for the machine itself, as the provider would without a word; say if it has no configuration yet."""
        return await wait_for_answer(node, await self._credentials(), patience=self._patience)

    async def _may_go_down(self, node: Node) -> None:
        """Wait until the quorum survives the step; a worker has none. Raises NotReady."""
        if not node.is_controlplane:
            return
        decision = await etcd.wait_until_it_may(
            Step.GOES_DOWN,
            node,
            self._planes,
            await self._credentials(),
            patience=self._patience,
            accept_loss=self._topology.rollout.accept_quorum_loss,
        )
        if decision.lacking:
            pulumi.log.warn(f"{node.name} goes down with fewer control planes to spare: {decision.words}")

    async def _configuration(self, args: pulumi.ResourceHookArgs, node: Node) -> None:
        """Bring a configuration that only a boot takes into use to the machine by one: the apply then finds it there.

        Talos would reboot at once, with all pods on it, or from 1.14 on not at all.
        """
        from talos_stacks.lifecycle.node.staged_config import configure, let_pods_come  # a preview asks no machine

        is_new, text = await self._answers(node), await configuration_in(args.new_inputs)
        release = Task(**task_fields(task(self._topology, node, control_planes(self._planes))))
        credentials = await self._credentials()
        if not is_new:
            self._cordoned[node.name] = partial(let_pods_come, release, credentials)
        if is_new:
            await leave_maintenance_mode(node, args.new_inputs, await self._credentials(), self._patience)
        elif not self._topology.move and (applied := self._applied.get(node.name)):
            await refuse_moved_images(node, applied.text, text, await self._credentials(), self._patience)
        if (mode := self._topology.rollout.apply_mode) not in _REBOOTING:
            if not is_new:
                await check_configuration(
                    node, text, ApplyMode[mode.upper()], await self._credentials(), self._patience
                )
            return
        boots = await self._boots(node, text)
        if boots is None:
            await self._may_go_down(node)
            return
        if boots:
            pulumi.log.info(f"{label(node)}: its configuration needs a reboot: {', '.join(boots)}")
            outage = Outage(**vars(release), accept_quorum_loss=self._topology.rollout.accept_quorum_loss)
            if await configure(outage, text, credentials, pulumi.log.info):
                self._were_ready.add(node.name)
        # Without a reboot the API is not waited for: this configuration may be what mends it.
        if await let_pods_come(release, credentials, self._patience if boots else LOOK):
            self._cordoned.pop(node.name, None)

    async def _boots(self, node: Node, configuration: str) -> list[str] | None:
        """Return the places of a configuration that need a reboot of the machine; None where that cannot be known.

        A machine that goes down, as a run that was killed has told it to, is asked when it is back.
        """

        async def look() -> list[str] | Unmet | None:
            client = await fleet.client(node)
            try:
                if (await client.machine_status()).stage.ends:
                    cure = "look at its console; if it hangs, cut its power"
                    return Unmet("it goes down", cure, "it to be back from its reboot")
                applied = await client.apply(configuration, mode=ApplyMode.AUTO, dry_run=True)
                running = read_version((await client.version()).tag) or self._topology.talos_of(node)
                effects = effects_of(await client.machine_configuration(), configuration, running.minor)
            except TalosError as error:
                if error.code is Code.INVALID_ARGUMENT:
                    raise
                if error.code in SILENT:
                    return Unmet(error.message, error.cure, "it to say whether the change reboots it")
                return None  # it was reset, or its configuration is what has to be fixed
            found = [each.place for each in effects if each.impact is Impact.REBOOT]
            if not found and self._topology.rollout.apply_mode == "reboot":
                found = [each.place for each in effects]
            if not found and applied.mode is ApplyMode.REBOOT:
                found = ["Talos says so"]
            return found

        async with self._patience.fleet(await self._credentials()) as fleet:
            return await until_met(node, look, self._patience)

    async def _credentials(self) -> Credentials:
        credentials = await self._secret.future()
        assert credentials is not None  # noqa: S101 - hooks run in updates only, where the secrets are known
        return credentials
