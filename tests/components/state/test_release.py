"""The program stores its release, and stops at the state or the project of a newer one."""

import json
from unittest.mock import Mock

import pulumi
import pytest
from pulumi.runtime import rpc
from talos_stacks.components.inputs import project_folder
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.core import tokens
from talos_stacks.machinery.releases.versions import read_contract
from talos_stacks.state import StateIndex, urn_type
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.update_records import WRITTEN_BY
from tests.checkout import VERSION
from tests.components.mocked import RecordingMonitor, requests, run_program, standard_program
from tests.examples import lab_cluster
from tests.topology.samples import staging

SECRETS = {"scalewayAccessKey": "SCW00000000000000000", "scalewaySecretKey": "00000000-0000-4000-8000-000000000000"}


def component(kind, outputs):
    return {"urn": f"urn:pulumi:lab::talos-stacks::{kind}::name", "type": kind, "outputs": outputs}


def stored_outputs(parts, *, preview):
    """Run the program, and return the outputs of each type of component."""
    outputs = {}

    class Monitor(RecordingMonitor):
        def RegisterResourceOutputs(self, request):  # noqa: N802
            outputs[urn_type(request.urn)] = rpc.deserialize_properties(request.outputs)
            return super().RegisterResourceOutputs(request)

    config = {f"talos-stacks:{key}": value for key, value in parts.items()}
    secrets = {f"talos-stacks:{key}": value for key, value in SECRETS.items()}
    run_program(standard_program, config=config, secrets=secrets, preview=preview, engine=Monitor)
    return outputs


def test_cluster_stores_its_release_and_a_contract_that_stops_earlier_releases():
    cluster = lab_cluster()
    outputs = stored_outputs({"cluster": cluster}, preview=True)
    deployed = DeployedState.of(
        StateIndex(component(kind, values) for kind, values in outputs.items() if not kind.endswith("Cluster"))
    )
    assert deployed.written_by == (VERSION,)
    assert deployed.contract == cluster["versions"]["contract"]
    assert read_contract(outputs[tokens.BRING_UP]["contract"]) < read_contract("v1.0")


def test_foundation_stores_its_release():
    outputs = stored_outputs({"foundation": staging()}, preview=True)
    assert outputs[tokens.FOUNDATION] == {WRITTEN_BY: VERSION}


@pytest.mark.parametrize("kind", [tokens.MACHINE_SECRETS, tokens.FOUNDATION])
def test_program_rejects_the_state_of_a_newer_release(kind, monkeypatch):
    monkeypatch.setattr(StateReader, "resources", [component(kind, {WRITTEN_BY: "9.0.0"})])
    cluster, foundation = (None, staging()) if kind == tokens.FOUNDATION else (lab_cluster(), None)
    with pytest.raises(pulumi.RunError, match=r"written by talos-stacks 9\.0\.0.*then run `talos-stacks update`"):
        requests(cluster, foundation=foundation, secrets=SECRETS, preview=True)


def test_update_stores_the_release_that_its_saved_plan_expects(tmp_path, monkeypatch):
    planned = {component(tokens.FOUNDATION, {})["urn"]: {"steps": ["same"], "state": {WRITTEN_BY: "0.8.0"}}}
    (tmp_path / "plan.json").write_text(json.dumps({"resourcePlans": planned}))
    monkeypatch.setenv("PULUMI_OPTION_PLAN", str(tmp_path / "plan.json"))
    assert stored_outputs({"foundation": staging()}, preview=True)[tokens.FOUNDATION] == {WRITTEN_BY: "0.8.0"}


def test_state_of_a_newer_release_is_not_migrated():
    migration = Mock()
    state = [component(tokens.MACHINE_SECRETS, {WRITTEN_BY: "9.0.0"})]
    assert StateReader().read_during(migration)(pulumi.StateMigrationArgs("urn", state)) is None
    migration.assert_not_called()


def test_program_names_the_newer_project_instead_of_its_unknown_keys(tmp_path, monkeypatch):
    (tmp_path / "talos-stacks.json").write_text(json.dumps({"version": "9.0.0"}))
    monkeypatch.setattr(project_folder, "PROJECT", tmp_path)
    with pytest.raises(pulumi.RunError, match=r"talos-stacks\.json was written by talos-stacks 9\.0\.0"):
        requests(lab_cluster() | {"keyOfThatRelease": True}, preview=True)
