"""From machines to a cluster: apply, bootstrap once, healthy, kubeconfig."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

import pulumi
import pulumiverse_talos as talos
from pulumi.resource import DependencyResource
from pulumiverse_talos import cluster, machine

from talos_stacks.clients.talos import Credentials
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.provenance.lookup import Causes
from talos_stacks.machinery import KeyPair, talosconfig
from talos_stacks.topology import KubeadmNode, Node, Topology

from .bootstrap_relay import BootstrapRelay
from .changes.config_impact import Telling
from .changes.manifests import telling
from .changes.node_removal import telling_replaced
from .nodes.base import ProvisionedNode
from .recovery import Recovery
from .resources.kubernetes import Kubernetes
from .resources.manifests import Manifests
from .resources.node import ControlPlanes, Machines, Membership, Release, control_planes
from .rollout.dependencies import Order
from .rollout.first_configuration import choose_apply_mode
from .rollout.hooks import Rollout
from .rollout.migration_order import Takeover
from .state.deployed import TAKEN_OVER, Record
from .state.endpoint_migration import way_to


@dataclass(frozen=True)
class BringUpArgs:
    """``machines`` and ``configurations`` by node name, ``schematics`` the ids likewise; the three after ``plan``
    are the outputs of ``MachineSecrets``.

    ``leaving`` are control planes that go, such as those of kubeadm's, in the order of ``takeover``. ``everything`` has
    every other component of the cluster.
    """

    plan: Plan
    client_configuration: machine.ClientConfigurationArgsDict
    credentials: pulumi.Output[Credentials]
    authority: pulumi.Output[KeyPair]
    machines: Mapping[str, ProvisionedNode]
    configurations: Mapping[str, pulumi.Output[str]]
    schematics: Mapping[str, str]
    leaving: Sequence[Node | KubeadmNode]
    takeover: Takeover | None
    rollout: Rollout
    causes: Causes
    recovery: Recovery | None
    provider: talos.Provider
    own_provider: Machines
    everything: Sequence[pulumi.Resource]

    @property
    def topology(self) -> Topology:
        """The plan's."""
        return self.plan.topology


class BringUp(pulumi.ComponentResource):
    """Owns memberships, releases, Kubernetes, applied configurations, the bootstrap of etcd and the admin's kubeconfig.

    Every machine gets its first configuration as soon as it is there. Later changes pass the ``Rollout``. Bootstrap
    happens once, on one control plane; the recorded node is never changed by later edits of the topology. A kubeadm
    cluster that is taken over, or was, has none.
    """

    kubeconfig: pulumi.Output[str]
    talosconfig: pulumi.Output[str]

    def __init__(self, name: str, record: Record, opts: pulumi.ResourceOptions | None = None) -> None:
        """Read what is on record: it is known when the URN is. `run` registers the rest."""
        migrations = pulumi.ResourceOptions(state_migrations=[record.read])
        super().__init__("talos-stacks:index:BringUp", name, None, pulumi.ResourceOptions.merge(opts, migrations))
        self._record = record
        self._order: Order | Takeover

    def run(self, args: BringUpArgs) -> None:
        """Register a membership, a release and an apply for each node, then the bootstrap, then the kubeconfig.

        Kubernetes comes before the applies, which would move it machine by machine; in a new cluster they bring it.
        """
        self._args = args
        self._rollout = args.rollout
        self._patience = f"{args.topology.rollout.timeout}s"
        telling = Telling(args.topology, args.causes)
        self._gates = args.rollout.configuration_gates(telling.hook)
        self._relay = BootstrapRelay(args.topology, args.credentials, args.authority, args.recovery)
        self._told = telling_replaced(args.topology, self._record.memberships)
        self._memberships = {node.name: self._membership(node) for node in args.topology.nodes}
        self._rollout.nodes_have(self._memberships, args.configurations)
        applied, made = self._taken_over(args.takeover) if args.takeover else self._brought_up()
        telling.sum_up(applied.values())
        began = applied[args.topology.controlplanes[0].name].id.apply(lambda _: TAKEN_OVER)
        if args.takeover is None:
            bootstraps = [] if self._record.taken_over else [self._bootstrap(applied)]
            began = bootstraps[0].id if bootstraps else began
            planes = [applied[node.name] for node in args.topology.controlplanes]
            made += [*bootstraps, self._manifests(after=[*bootstraps, *planes])]
        self.kubeconfig = self._kubeconfig([*made, *applied.values(), *self._memberships.values()])
        self.talosconfig = self._talosconfig()
        # What no configuration says, for the comparison of the next run: components/state/deployed.py.
        self.register_outputs(
            {
                "contract": str(args.topology.versions.contract),
                "bootstrap": began,
                "recoverFrom": args.recovery.source if args.recovery else "",
                "importFrom": args.topology.secrets.import_from or "",
                "architecture": (self._record.lives and self._record.architecture) or args.topology.architecture,
            }
        )

    def _brought_up(self) -> tuple[dict[str, machine.ConfigurationApply], list[pulumi.Resource]]:
        """Register releases, Kubernetes and applies of a cluster that is Talos's; return applies and Kubernetes."""
        order = self._order = Order(self._args.plan, self._args.rollout, self._record, self._args.configurations)
        nodes = (*self._args.topology.controlplanes, *self._args.topology.workers)
        releases = self._releases(nodes)
        if self._record.lives:
            kubernetes = self._kubernetes(after=releases.values())
            order.kubernetes_is(kubernetes)
        applied = {node.name: self._apply(node, releases) for node in nodes}
        order.resources_are(releases=releases, applied=applied)
        if not self._record.lives:
            kubernetes = self._kubernetes(after=applied.values())
        return applied, [kubernetes]

    def _taken_over(self, order: Takeover) -> tuple[dict[str, machine.ConfigurationApply], list[pulumi.Resource]]:
        """Register the same for one machine after the other, with the end of the one that it replaces.

        Talos's manifests are not brought to the cluster before all of it is Talos's: what kubeadm made has their names.
        """
        options = pulumi.ResourceOptions(
            parent=self, provider=self._args.own_provider, hooks=self._rollout.departure_gate()
        )
        self._order, applied = order, dict[str, machine.ConfigurationApply]()
        for node in order.joining(options):
            applied[node.name] = self._apply(node, self._releases([node]))
            order.has_joined(node, applied[node.name])
        return applied, [self._kubernetes(after=applied.values()), *order.departures]

    def _membership(self, node: Node) -> Membership:
        """Comes after the machine alone: what ends it comes first when the node goes, and the machine last."""
        provisioned = self._args.machines[node.name]
        options = pulumi.ResourceOptions(
            parent=self,
            provider=self._args.own_provider,
            replace_with=list(provisioned.resources),
            depends_on=[provisioned.component],
            delete_before_replace=True,
            hooks=self._told,
        )
        move = self._args.topology.move
        planes = [*self._control_planes, *control_planes(move.control_planes if move else ())]
        return Membership(self._args.topology, provisioned, planes, options)

    @cached_property
    def _control_planes(self) -> ControlPlanes:
        machines = (self._args.machines[plane.name] for plane in self._args.topology.controlplanes)
        return [{"node": machine.name, "address": machine.address} for machine in machines]

    def _releases(self, nodes: Iterable[Node]) -> dict[str, Release]:
        return {node.name: self._release(node) for node in nodes if self._args.topology.installs(node)}

    def _kubernetes(self, *, after: Iterable[pulumi.Resource]) -> Kubernetes:
        args = self._args
        options = pulumi.ResourceOptions(parent=self, provider=args.own_provider, depends_on=list(after))
        return Kubernetes(args.topology, args.machines, args.configurations, self._record.lives, options)

    def _manifests(self, *, after: Sequence[pulumi.Resource]) -> Manifests:
        """Comes after the control planes' configurations: they say which there are."""
        args = self._args
        options = pulumi.ResourceOptions(
            parent=self, provider=args.own_provider, depends_on=list(after), hooks=telling()
        )
        return Manifests(args.plan, args.machines, args.configurations, self._record.lives, options)

    def _release(self, node: Node) -> Release:
        """Comes before the apply: a machine takes the configuration of a newer Talos only when it runs that."""
        provisioned, membership = self._args.machines[node.name], self._memberships[node.name]
        planes = [*self._control_planes, *control_planes(self._args.leaving)]
        options = pulumi.ResourceOptions(
            parent=self,
            provider=self._args.own_provider,
            replace_with=[membership],
            depends_on=self._order.release(node, provisioned.component, membership),
            hooks=self._rollout.release_gates,
        )
        return Release(self._args.topology, provisioned, self._args.schematics[node.name], planes, options)

    def _apply(self, node: Node, releases: Mapping[str, Release]) -> machine.ConfigurationApply:
        provisioned, membership = self._args.machines[node.name], self._memberships[node.name]
        release = [releases[node.name]] if node.name in releases else []
        patience, configuration = self._patience_with(node), self._args.configurations[node.name]
        return machine.ConfigurationApply(
            node.name,
            node=provisioned.address,
            endpoint=way_to(str(node.address)),
            client_configuration=self._args.client_configuration,
            machine_configuration_input=configuration,
            apply_mode=choose_apply_mode(
                self._args.topology.rollout.apply_mode, node.name, self._record, configuration
            ),
            # The plugin fails where one of the three is left out.
            timeouts=machine.TimeoutArgs(create=patience, update=patience, delete=patience),
            opts=self._options(
                replace_with=[membership, *release],
                depends_on=self._order.configuration(node, provisioned.component, membership, *release),
                hooks=self._gates,
            ),
        )

    def _patience_with(self, node: Node) -> pulumi.Output[str]:
        """How long the provider may take: what it had before where the configuration stays what it was.

        A changed timeout alone would apply every configuration again.
        """
        before, now = self._record.nodes.get(node.name), self._patience
        if before is None or not before.timeout:
            return pulumi.Output.from_input(now)
        then, text = before.timeout, before.text
        return pulumi.Output.unsecret(
            self._args.configurations[node.name].apply(lambda found: then if found == text else now)
        )

    def _bootstrap(self, applied: Mapping[str, pulumi.Resource]) -> machine.Bootstrap:
        node, patience = self._args.topology.bootstrap, self._args.topology.rollout.timeout
        return machine.Bootstrap(
            "bootstrap",
            node=self._args.machines[node.name].address,
            endpoint=self._relay.endpoint(),
            client_configuration=self._args.client_configuration,
            # The relay's own patience ends first, with a message that says what was waited for.
            timeouts=machine.BootstrapTimeoutsArgs(create=f"{2 * patience + 60}s"),
            opts=self._options(
                depends_on=[applied[node.name]],
                # What is bootstrapped stays so, whichever control plane comes first in a later topology.
                ignore_changes=["node", "endpoint", "clientConfiguration", "timeouts"],
            ),
        )

    def _kubeconfig(self, after: list[pulumi.Resource]) -> pulumi.Output[str]:
        everything = self._args.everything
        kubeconfig = cluster.Kubeconfig(
            "kubeconfig",
            node=self._args.machines[self._args.topology.bootstrap.name].address,
            endpoint=way_to(str(self._args.topology.bootstrap.address)),
            client_configuration=self._args.client_configuration,
            timeouts=cluster.KubeconfigTimeoutsArgs(create=self._patience, update=self._patience),
            opts=self._options(
                # Nothing that a protected resource depends on is destroyed (docs/adr/0022). A component in the list
                # stands for what it owns, so each is in it by its URN as well.
                depends_on=[*after, *everything, *(each.urn.apply(DependencyResource) for each in everything)],
                protect=True,
                hooks=self._rollout.cluster_gate(),
                ignore_changes=["timeouts"],
            ),
        )
        return pulumi.Output.secret(kubeconfig.kubeconfig_raw)

    def _talosconfig(self) -> pulumi.Output[str]:
        topology = self._args.topology
        endpoints = self._addresses(topology.controlplanes).apply(
            lambda addresses: [way_to(address) or address for address in addresses]
        )
        nodes = self._addresses((*topology.controlplanes, *topology.workers))
        known = pulumi.Output.all(self._args.credentials, endpoints, nodes)
        return pulumi.Output.secret(known.apply(partial(_talosconfig_of, topology.name)))

    def _addresses(self, nodes: Iterable[Node]) -> pulumi.Output[list[str]]:
        return pulumi.Output.all(*(self._args.machines[node.name].address for node in nodes))

    def _options(self, **options: Any) -> pulumi.ResourceOptions:
        return pulumi.ResourceOptions(parent=self, provider=self._args.provider, **options)


def _talosconfig_of(name: str, known: tuple[Credentials, list[str], list[str]]) -> str:
    own, endpoints, nodes = known
    return talosconfig(name, own.ca.decode(), KeyPair(own.crt.decode(), own.key.decode()), endpoints, nodes)
