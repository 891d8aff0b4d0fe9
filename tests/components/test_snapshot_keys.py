"""The program encrypts its snapshots to the secrets that the commands will find in the state."""

from types import SimpleNamespace

from talos_stacks.components.rollout.etcd_backup import snapshot_keys

from talos_stacks.core import tokens
from talos_stacks.engine.cluster.snapshots import own_keys
from talos_stacks.lifecycle.snapshots.settings import OwnKeys, new_identity
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.simulator.fake_providers.talos.client import client_configuration
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_secrets import DeployedSecrets, RotationState
from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY
from tests.state.entries import resource

STORED, OTHER = generate_secrets("v1.6"), generate_secrets("v1.6")
STATE = StateIndex([resource(tokens.SECRETS, "machine-secrets", outputs={"machineSecrets": to_properties(STORED)})])
IMPORTING = SimpleNamespace(secrets_source=SimpleNamespace(etcd_ca=OTHER.etcd), config={})


def test_imported_secrets_count_only_until_the_state_has_secrets_or_if_they_correct_those():
    assert snapshot_keys(IMPORTING, StateIndex([])) == OwnKeys(OTHER.etcd)
    assert snapshot_keys(IMPORTING, STATE) == OwnKeys(STORED.etcd)
    assert snapshot_keys(IMPORTING, STATE, OTHER) == OwnKeys(OTHER.etcd)


def test_key_outlasts_the_rotation_of_every_other_secret():
    pairs = {"talosPairs": [vars(OTHER.os)], "kubernetesPairs": [vars(OTHER.k8s)], "tokens": [OTHER.bootstrap_token]}
    rotated = RotationState(pairs, {}).bundle(STORED)
    assert OwnKeys(rotated.etcd).recipients == snapshot_keys(IMPORTING, STATE).recipients


def test_new_etcd_ca_gives_the_key_of_new_snapshots_and_the_old_one_still_decrypts():
    pairs = {"talosPairs": [vars(STORED.os)], "kubernetesPairs": [vars(STORED.k8s)]}
    pairs["etcdPairs"] = [vars(STORED.etcd), vars(STORED.etcd), vars(OTHER.etcd)]
    client = client_configuration(STORED)
    secrets = {"machineSecrets": to_properties(STORED), "clientConfiguration": client}
    entries = [resource(tokens.SECRETS, "machine-secrets", outputs=secrets)]
    state = StateIndex([*entries, resource(tokens.ROTATED_SECRETS, "rotated-secrets", outputs=pairs)])
    of_program = snapshot_keys(IMPORTING, state)
    of_commands = own_keys(SimpleNamespace(state=DeployedState(secrets=DeployedSecrets.of(state))))
    assert of_program == of_commands
    assert of_program.recipients == OwnKeys(OTHER.etcd).recipients
    assert of_program.identity.split() == [OwnKeys(OTHER.etcd).identity, OwnKeys(STORED.etcd).identity]


def test_identity_in_the_config_still_decrypts():
    identity = new_identity()
    plan = SimpleNamespace(secrets_source=None, config={SNAPSHOT_IDENTITY_KEY: identity})
    assert snapshot_keys(plan, STATE) == OwnKeys(STORED.etcd, identity)
