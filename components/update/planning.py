"""Turn a cluster's arguments into its plan. Outputs and the program's own machines need the state for that."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

import pulumi

from talos_stacks.engine.invocation import option_values
from talos_stacks.findings import format_path
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.own_program import stored_topology
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.topology.unknown_values import OutputKind, UnknownValues

from ..cluster_args import ClusterArgs
from ..inputs.plan import RenderedStack, prepare, read_secrets_source
from ..inputs.project_folder import use_project_folder
from ..inputs.substitutes import deployed_settings
from ..inputs.topology import load_settings, read_given
from ..runtime.messages import name_list
from ..runtime.registry import current_program
from ..runtime.sdk import is_dry_run, require_pulumi_version, resolve_depends_on
from .owed_hooks import OwedHooks, prepare_hooks
from .own_parts import MachineSteps, check_machines, with_own_parts
from .state_loader import StateLoader

_ADDRESS_CHECKS = ("networks and duplicate addresses", "address changes", "routes")
_CHECKS = {
    OutputKind.ADDRESS: _ADDRESS_CHECKS,
    OutputKind.ADDRESS_PER_FAMILY: _ADDRESS_CHECKS,
    OutputKind.LINK_ADDRESS: _ADDRESS_CHECKS,
    OutputKind.NODE_NETWORK: _ADDRESS_CHECKS,
    OutputKind.PUBLIC_ADDRESS: ("routes", "the platform's network"),
    OutputKind.NETWORK: ("firewall access",),
    OutputKind.ID: ("the platform's network",),
    OutputKind.NAME: ("the platform's network",),
}


def _announce_unknown(unknown: UnknownValues, secrets: Sequence[str]) -> None:
    """Log one note, and keep invented values out of later messages. Raises ``pulumi.RunError`` for --save-plan."""
    if not (unknown or secrets):
        return
    current_program().unknown = unknown
    names = name_list([*map(format_path, unknown.paths), *secrets])
    # The values decide more than inputs, such as whether a node moves, and a plan cannot leave that open.
    send(ProgramReport(unplannable=["depends on Outputs that are not known yet"]))
    stack = pulumi.get_stack()
    if plans := option_values("--save-plan", stack=stack):
        raise pulumi.RunError(
            f"--save-plan {plans[-1]}: only the update knows {names}, so it might not follow this plan; save it with"
            f" `talos-stacks preview --stack {stack} --plans DIR`, or update without a plan"
        )
    checks = [check for kind in unknown.paths.values() for check in _CHECKS.get(kind, ())]
    if not unknown.paths.keys().isdisjoint([("endpoint",), ("network", "vip"), ("apiServer", "loadBalancers", 0)]):
        checks.append("another cluster at the endpoint")
    checks.append("the machine configs with these values")
    pulumi.log.info(
        f"not known yet: {names}. The update runs the checks that wait for them before it configures any node:"
        f" {', '.join(dict.fromkeys(checks))}"
    )


class Planning:
    """The constructor does what is possible before the cluster is registered. Both steps raise ``pulumi.RunError``."""

    def __init__(self, args: ClusterArgs, opts: pulumi.ResourceOptions | None) -> None:
        self._args, self._opts, self._config = args, opts, args._config
        use_project_folder(args.folder)
        self._given = given = read_given(args.topology)
        self._held = current_program().machines
        # A draft of all checks keeps an update from changing a machine for a topology that it then rejects.
        if given.is_plain or (given.machines and not is_dry_run()):
            self.topology, self.secrets_source = self.draft.topology, self.draft.secrets_source
        else:
            require_pulumi_version()
            self.topology = load_settings(given.draft())
            source = read_secrets_source(self.topology, self._config)
            self.secrets_source = args.secrets._args.source if args.secrets else source
        self.owed_hooks: OwedHooks | None = None
        self.options = opts
        """The options of the cluster's component. It cannot wait for a machine that waits for its state."""
        if self._held and opts:
            self.options = opts._copy()
            self.options.depends_on = None

    @cached_property
    def draft(self) -> RenderedStack:
        """The plan with a substitute for every Output."""
        return with_own_parts(self._args.validate(opts=self._opts), self._args.secrets, self._args.images)

    async def finish(self, loader: StateLoader) -> tuple[RenderedStack, DeployedState]:
        """Wait for the state, for the steps of the program's machines, and for the Outputs."""
        deployed = await loader.load(self.topology, self.secrets_source)
        self.owed_hooks = await prepare_hooks(self.topology, self._config, deployed)
        given = self._given
        last = stored_topology(deployed.resources) or deployed_settings(deployed)
        deployed = await self._change_machines(deployed, loader, last)
        settings = await given.resolve(last)
        secret_sources = await self._config.resolve()
        if given.is_plain:
            plan = self.draft
        else:
            plan = prepare(
                self._config,
                topology=settings.values,
                patches=self._args.patches,
                opts=self._opts,
                unknown=settings.unknown,
            )
            plan = with_own_parts(plan, self._args.secrets, self._args.images)
            loader.addresses.use(plan.topology)
            if self.owed_hooks:
                self.owed_hooks.follow_state(deployed)
        _announce_unknown(plan.unknown, self._config.unknown)
        postponed = await resolve_depends_on(self._opts) if self._held and self._opts else ()
        dependencies = {*settings.resources, *secret_sources, *postponed}
        return replace(plan, dependencies=dependencies, machines=given.machines), deployed

    async def _change_machines(
        self, deployed: DeployedState, loader: StateLoader, last: Mapping[str, Any]
    ) -> DeployedState:
        given, topology = self._given, self.topology
        if self._held and deployed.memberships:
            topology = load_settings(given.draft(last))
            loader.addresses.use(topology)  # The gates reach the nodes as the last update did.
            if self.owed_hooks:
                self.owed_hooks.follow_state(deployed)
        check_machines(given, self._held, topology, deployed)
        if self._held is None:
            return deployed
        return await MachineSteps(given, self._held, topology, deployed).run()
