"""A rotation rejects a machine config that has no place for the new secret, whatever the order of its documents."""

from datetime import UTC, datetime

import pytest
import yaml

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.rotation.steps import CaKind, RotationStep, apply_step, with_token
from talos_stacks.machinery.pki import generate_talos_ca

HOSTNAME = "{apiVersion: v1alpha1, kind: HostnameConfig, hostname: a}"
WORKER = "{version: v1alpha1, machine: {type: worker}}"


@pytest.mark.parametrize("text", [WORKER, HOSTNAME])
def test_token_needs_a_cluster_section(text):
    with pytest.raises(OperationError, match="has no cluster section"):
        with_token("new", text)


def test_token_is_set_in_a_main_document_that_is_not_the_first():
    text = with_token("new", f"{HOSTNAME}\n---\n{{version: v1alpha1, cluster: {{token: old}}}}")
    assert list(yaml.safe_load_all(text)) == [
        yaml.safe_load(HOSTNAME),
        {"version": "v1alpha1", "cluster": {"token": "new"}},
    ]


@pytest.mark.parametrize(
    ("text", "kind", "problem"),
    [
        (HOSTNAME, CaKind.TALOS, "has no machine section"),
        (WORKER, CaKind.KUBERNETES, "has no cluster section"),
        (f"{WORKER}\n---\n{{apiVersion: v1alpha1, kind: KubeAPIServerCAConfig}}", CaKind.KUBERNETES, "never belonged"),
    ],
)
def test_config_without_the_ca_is_rejected(text, kind, problem):
    with pytest.raises(OperationError, match=problem):
        apply_step(RotationStep.ACCEPT, text, kind, [generate_talos_ca(datetime.now(UTC))])
