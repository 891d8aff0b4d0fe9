"""A webhook's kubeconfig can be a stack secret as a whole, although Talos validates its content."""

import pytest

from talos_stacks.simulator.lab.secret_formats import formatted_secrets
from tests.machineconfig.stacks import errors_and_warnings, raw

VERSIONS = {"talos": "v1.15.0", "kubernetes": "v1.36.8", "contract": "v1.15"}
FILE = "controlplane/80-webhook.yaml.j2"
HEADS = ["kind: KubeAuthenticationWebhookConfig", "kind: KubeAuthorizerConfig\nname: a\ntype: Webhook\nwebhook: {a: b}"]


@pytest.mark.parametrize("head", HEADS)
def test_secret_kubeconfig_passes_the_checks_and_gets_a_value_in_the_lab(head, tmp_path):
    patch = f'apiVersion: v1alpha1\n{head}\nkubeconfig: {{{{ secret("webhook") }}}}\n'
    errors, _ = errors_and_warnings(tmp_path, {FILE: patch}, versions=VERSIONS)
    assert errors == ()
    assert "current-context" in formatted_secrets(raw(versions=VERSIONS), tmp_path / "patches")["webhook"]


def test_plaintext_token_in_a_kubeconfig_is_reported_without_being_shown(tmp_path):
    patch = f"apiVersion: v1alpha1\n{HEADS[0]}\nkubeconfig: |\n  users:\n    - user:\n        token: hunter2\n"
    errors, warnings = errors_and_warnings(tmp_path, {FILE: patch}, versions=VERSIONS)
    output = "\n".join((*errors, *warnings))
    assert "kubeconfig contains a plaintext secret" in output and "hunter2" not in output
