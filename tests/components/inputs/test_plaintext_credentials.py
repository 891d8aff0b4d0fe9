"""A plaintext credential that cannot be searched for in the state."""

from unittest.mock import Mock

import pulumi
from talos_stacks.components.inputs import exposed_secrets


def test_credential_of_only_symbols_does_not_stop_a_deployed_stack(tmp_path, monkeypatch):
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    monkeypatch.setattr(exposed_secrets, "read_stack_file", lambda: Mock(config={"scalewaySecretKey": '!"#%&'}))
    monkeypatch.setattr(exposed_secrets, "project_folder", lambda: tmp_path)
    resources = [{"inputs": {"secretKey": r"!\"#%\u0026"}}]
    exposed_secrets.check_foundation_secrets(pulumi.Config("talos-stacks"), resources, is_deployed=True)
    (warning,) = warnings
    assert "scalewaySecretKey in plaintext" in warning
