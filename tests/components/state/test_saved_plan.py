"""The program stops plain `pulumi up --plan` at a used plan."""

import pulumi
import pytest
from talos_stacks.components.state.previous import PreviousState

from talos_stacks.pulumi_cli.plan_origin import PlanOrigin
from talos_stacks.pulumi_state import tokens
from tests.components.mocked import requests
from tests.examples import lab_cluster


def test_program_rejects_a_plan_from_before_the_last_update(tmp_path, monkeypatch):
    plan = tmp_path / "plan.json"
    plan.write_text("{}")
    PlanOrigin(stack="lab", update="first", state="", files={}).save(plan)
    monkeypatch.setenv("PULUMI_OPTION_PLAN", str(plan))
    secrets = {"urn": f"urn:pulumi:lab::talos-stacks::{tokens.MACHINE_SECRETS}::lab", "type": tokens.MACHINE_SECRETS}
    outputs = {"begunUpdate": {"id": "second", "leaving": []}}
    monkeypatch.setattr(PreviousState, "resources", [{**secrets, "outputs": outputs}])
    with pytest.raises(pulumi.RunError, match=r"plan\.json is stale: it was already used"):
        requests(lab_cluster(), preview=True)
