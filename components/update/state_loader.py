"""Load what is deployed in the program, from the entries that Pulumi passes to the state migrations."""

from dataclasses import dataclass, replace

import pulumi

from talos_stacks.core import tokens
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_secrets import DeployedSecrets
from talos_stacks.topology import Topology

from ..inputs.plan import validation_error
from ..state.guards import reject_newer_state, reject_used_plan
from ..state.migrations import AddressMapping, CertRenewal, SecretsCorrection, StateReader


@dataclass(frozen=True)
class StateLoader:
    """The state migrations of ``Cluster`` and ``BringUp``. All have run once the URN of ``bring_up`` resolves."""

    bring_up: pulumi.ComponentResource
    state: StateReader
    bring_up_state: StateReader
    renewal: CertRenewal
    addresses: AddressMapping
    correction: SecretsCorrection
    secrets: StateReader | None = None
    """The state of the ``MachineSecrets`` that the program has passed to the cluster."""

    async def load(self, topology: Topology, source: SecretsSource | None) -> DeployedState:
        """Wait until Pulumi has passed in the state. Raises ``pulumi.RunError`` if this update must not use it."""
        await self.bring_up.urn.future()
        own_secrets = self.secrets.resources if self.secrets else ()
        state = StateIndex([*self.state.resources, *own_secrets])
        reject_newer_state(state.entries)
        reject_used_plan(state)
        deployed = DeployedState.of(StateIndex(self.bring_up_state.resources), state)
        deployed = deployed.with_import_of(topology, is_pki=bool(source and source.is_pki))
        _require_same_secrets(source, self.state, self.secrets, deployed)
        # After a rename, the cluster has no state. The applied configurations do, and they depend on the secrets.
        needs_import = source is not None and not (state.outputs(tokens.SECRETS) or deployed.nodes)
        return replace(
            deployed,
            resources=state,
            needs_secrets_import=needs_import or self.correction.secrets is not None,
            has_renewed_certificate=bool(self.renewal.renewed),
        )


def _require_same_secrets(
    source: SecretsSource | None, cluster: StateReader, own: StateReader | None, deployed: DeployedState
) -> None:
    """Raise ``pulumi.RunError`` if deployed nodes would get other secrets, which they reject.

    ``own`` is the state of the secrets that the program has passed in.
    """
    if own is None:
        # A cluster that was renamed has no state. The change rules compare imported secrets with the deployed ones.
        has_state = any(item.type == tokens.CLUSTER for item in StateIndex(cluster.resources))
        if deployed.nodes and has_state and not (cluster.has_secrets or source):
            fix = "pass the MachineSecrets that it was created with as ClusterArgs(secrets=...)"
            raise validation_error([f"the cluster is deployed, but would get new machine secrets; {fix}"])
    elif cluster.has_secrets:
        raise validation_error(
            ["ClusterArgs.secrets: the cluster has created machine secrets of its own, and keeps them; omit `secrets`"]
        )
    elif deployed.nodes and not _has_issued(own, deployed):
        fix = "pass the MachineSecrets that the cluster was created with, under their old name"
        raise validation_error([f"ClusterArgs.secrets: are not the secrets of the deployed nodes; {fix}"])


def _has_issued(secrets: StateReader, deployed: DeployedState) -> bool:
    if not secrets.has_secrets:
        return False
    first = DeployedSecrets.of(StateIndex(secrets.resources)).bundle.os.crt
    rotated = {authority.crt for authority in deployed.rotated_talos_cas}
    return first in rotated or any(encode_pem(first) in node.ca_certificates for node in deployed.nodes.values())
