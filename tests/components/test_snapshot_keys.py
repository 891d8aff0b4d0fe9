"""The program encrypts its snapshots to the secrets that the commands will find in the state."""

from types import SimpleNamespace

from talos_stacks.components.rollout.etcd_backup import snapshot_keys

from talos_stacks.core import tokens
from talos_stacks.lifecycle.snapshots.settings import OwnKeys
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import to_properties
from talos_stacks.state import StateIndex
from talos_stacks.state.machine_secrets import RotationState
from tests.state.entries import resource

STORED, OTHER = generate_secrets("v1.6"), generate_secrets("v1.6")
STATE = StateIndex([resource(tokens.SECRETS, "machine-secrets", outputs={"machineSecrets": to_properties(STORED)})])
IMPORTING = SimpleNamespace(secrets_source=SimpleNamespace(etcd_ca=OTHER.etcd), config={})


def test_imported_secrets_count_only_until_the_state_has_secrets_or_if_they_correct_those():
    assert snapshot_keys(IMPORTING, StateIndex([])) == OwnKeys(OTHER.etcd)
    assert snapshot_keys(IMPORTING, STATE) == OwnKeys(STORED.etcd)
    assert snapshot_keys(IMPORTING, STATE, OTHER) == OwnKeys(OTHER.etcd)


def test_key_outlasts_the_rotation_of_every_secret():
    pairs = {"talosPairs": [vars(OTHER.os)], "kubernetesPairs": [vars(OTHER.k8s)], "tokens": [OTHER.bootstrap_token]}
    rotated = RotationState(pairs, {}).bundle(STORED)
    assert OwnKeys(rotated.etcd).recipients == snapshot_keys(IMPORTING, STATE).recipients
