"""What the state says about a cluster."""

from collections.abc import Set
from dataclasses import dataclass

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.release import stored_releases

MIGRATED = "kubeadm"
"""The ``bootstrap`` output of ``BringUp`` for a cluster that was migrated from kubeadm, and so never bootstrapped."""
_UNKNOWN = "04da6b54-80e4-46f7-96ec-b56ff0331ba9"
"""What ``--continue-on-error`` stores for an output that comes from a resource that has failed."""
CONTRACT = "configContract"
"""The output of ``BringUp`` with the Talos version contract. Releases before 0.8.0 had it in ``contract``."""
IS_NEW = "isNew"
"""The output of ``BringUp`` that says that this update, or an unfinished one before it, has started an empty etcd."""
IS_IMPORTED = "isImported"
"""The output of ``MachineSecrets`` that keeps the guards of an unfinished import on if ``importFrom`` is removed."""
FROM_PKI = "fromPki"
"""The output of ``MachineSecrets`` that says that this stack has generated the Talos CA for a kubeadm PKI."""
STOP_FOR_EARLIER_RELEASES = {"contract": "v0.8"}
"""The output of ``BringUp`` that keeps releases before 0.8.0 from updating the stack.

They do not read which release has written a state, and would overwrite the outputs that they do not know, such as the
stale VMs. But they reject a stack file whose contract differs from this output, and no stack file can have this one.
"""


@dataclass(frozen=True, kw_only=True)
class DeployedCluster:
    """The cluster as the last update or refresh left it. It is empty for a new cluster. The sets hold node names."""

    applied_nodes: Set[str] = frozenset()
    """The nodes that have a machine config in the state."""
    memberships: Set[str] = frozenset()
    """The nodes with a Membership, which are drained and reset when they are removed."""
    replaced_nodes: Set[str] = frozenset()
    """The nodes whose old machine has left the cluster in a replacement that then failed or was interrupted."""
    rejoining_nodes: Set[str] = frozenset()
    """Those of ``replaced_nodes`` whose new machine has a Membership. It may have got its config, unrecorded."""
    reset_nodes: Set[str] = frozenset()
    """The nodes that a refresh found reset or reverted to kubeadm. They rejoin as new machines."""
    machines: Set[str] = frozenset()
    """The nodes that have a VM."""
    protected_machines: Set[str] = frozenset()
    """Those of ``machines`` whose VM is protected."""
    is_bootstrapped: bool = False
    """Whether etcd was bootstrapped. ``BringUp`` records this too, because the bootstrap node may be retired."""
    is_new: bool = False
    """The output ``IS_NEW``. Only a stack with ``manifests.bootstrapOnly`` records it."""
    is_migrated: bool = False
    """Whether the cluster was created by kubeadm, so that this program never bootstrapped it."""
    bootstrap_address: str = ""
    """The address of the node on which etcd was bootstrapped."""
    contract: str = ""
    """The Talos version contract of the configs. Empty if the state predates this output."""
    recover_from: str = ""
    """The value of ``bootstrap.recoverFrom`` in the last update."""
    import_from: str = ""
    """The value of ``secrets.importFrom`` in the last update."""
    architecture: str = ""
    """The architecture that the nodes were installed for. Empty if the state predates this output."""
    written_by: tuple[str, ...] = ()
    """The result of ``stored_releases``."""
    kubeadm_control_planes: Set[str] = frozenset()
    """The kubeadm control planes that the last update knew of, including those that were removed."""
    has_imported_secrets: bool = False
    """Whether the machine secrets were imported, so that machines of another stack may accept them too.

    Pulumi keeps an import ID only until the next update, so `with_import_of` adds what the stack file says.
    """
    is_marked_as_import: bool = False
    """The output ``IS_IMPORTED``. Unlike an import ID, it shows that the Talos CA was imported too."""
    is_from_pki: bool = False
    """Whether this is a new cluster with the CAs of a kubeadm PKI. No other stack's machine has its Talos CA."""

    @classmethod
    def of(cls, state: StateIndex, platform: StateIndex | None = None) -> "DeployedCluster":
        """Read a state. ``platform`` has the VMs, if ``state`` has only ``BringUp`` and its children."""
        state = state.cluster
        machines = (platform or state).machines
        memberships, facts = state.recorded(tokens.MEMBERSHIP), state.outputs(tokens.BRING_UP)
        bootstrap = state.only(tokens.BOOTSTRAP)
        secrets = (platform or state).only(tokens.SECRETS)
        marks = (platform or state).outputs(tokens.MACHINE_SECRETS) if secrets else {}
        is_marked, is_from_pki = marks.get(IS_IMPORTED) is True, marks.get(FROM_PKI) is True
        left = frozenset(name for name, item in memberships.items() if item.is_pending_replacement)
        rejoining = _rejoining_nodes(state)
        is_recorded = facts.get("bootstrap", _UNKNOWN) != _UNKNOWN or state.only(tokens.KUBECONFIG) is not None
        return cls(
            applied_nodes=frozenset(state.recorded(tokens.CONFIGURATION_APPLY)),
            memberships=frozenset(memberships),
            replaced_nodes=left | rejoining,
            rejoining_nodes=rejoining,
            reset_nodes=frozenset(name for name, item in memberships.items() if item.outputs.get("stage")),
            machines=frozenset(machines),
            protected_machines=frozenset(name for name, machine in machines.items() if machine.is_protected),
            is_bootstrapped=is_recorded or any(item.type == tokens.BOOTSTRAP for item in state),
            is_new=facts.get(IS_NEW) is True,
            is_migrated=facts.get("bootstrap") == MIGRATED,
            bootstrap_address=(bootstrap.input("node") or "") if bootstrap else "",
            contract=facts.get(CONTRACT) or facts.get("contract", ""),
            recover_from=facts.get("recoverFrom", ""),
            import_from=facts.get("importFrom", ""),
            architecture=facts.get("architecture", ""),
            written_by=stored_releases(platform or state),
            kubeadm_control_planes=frozenset(
                node["node"]
                for item in (*memberships.values(), *state.recorded(tokens.DEPARTURE).values())
                for node in item.inputs.get("controlPlanes") or ()
                if node.get("kubeadm")
            ),
            has_imported_secrets=secrets is not None and (secrets.is_imported or is_marked) and not is_from_pki,
            is_marked_as_import=is_marked,
            is_from_pki=is_from_pki,
        )

    @property
    def is_import_unfinished(self) -> bool:
        """Whether the stack has imported its secrets, and has yet to record the cluster's bootstrap.

        The kubeconfig would be no evidence, because an interrupted destroy deletes it first.
        """
        return self.has_imported_secrets and not self.is_bootstrapped and not self.kubeadm_control_planes

    def unclaimed_nodes(self, configured: Set[str]) -> frozenset[str]:
        """Return the members that an unfinished import has not configured."""
        if not self.is_import_unfinished:
            return frozenset()
        return frozenset(self.memberships - configured)


def _rejoining_nodes(state: StateIndex) -> frozenset[str]:
    """Pulumi may also delete a ConfigurationApply before the old Membership, whose node is then still a member."""
    applies = state.recorded(tokens.CONFIGURATION_APPLY)
    names = set()
    for name, membership in state.existing(tokens.MEMBERSHIP).items():
        if name in applies and applies[name].is_pending_replacement and applies[name].is_older_than(membership):
            names.add(name)
    return frozenset(names)
