"""The outputs in the Pulumi states of earlier releases."""

from collections.abc import Mapping
from typing import Any

CONTRACT = "configContract"
"""The output of ``BringUp`` with the Talos version contract."""


def convert_bring_up_outputs(outputs: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the outputs of ``BringUp`` with ``CONTRACT``. Releases before 0.8.0 stored it as ``contract``."""
    return {**outputs, CONTRACT: outputs.get(CONTRACT) or outputs.get("contract", "")}


def convert_cluster_outputs(outputs: Mapping[str, Any], stack_outputs: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the outputs of ``Cluster`` with the kubeconfig, which earlier releases had only in the stack's outputs."""
    return {**outputs, "kubeconfig": outputs.get("kubeconfig") or stack_outputs.get("kubeconfig") or ""}


def convert_last_hooks(stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the value of ``lastHooks``. Release 0.16.0 stored one version of the hooks, and no secrets."""
    return {"remembered": [stored], "secrets": {}} if "commands" in stored else stored
