"""A cluster whose foundation is in another stack, which has not been deployed."""

import pulumi
import pytest
from talos_stacks.components.foundation.lookup import check_cluster_fits

from talos_stacks.topology import load
from tests.checkout import ROOT
from tests.components.mocked import Mocks, run_program
from tests.components.offline import no_network  # noqa: F401 - an autouse fixture
from tests.topology.stacks import cluster


@pytest.mark.parametrize(("exists", "advice"), [(True, "deploy it first"), (False, "stack init staging-foundation")])
def test_error_says_how_to_deploy_the_foundation(exists, advice, monkeypatch):
    monkeypatch.setattr(Mocks, "call", lambda *_: ({}, [] if exists else [("name", "unknown stack")]))
    topology = load(cluster(ROOT / "Pulumi.staging.yaml"))
    with pytest.raises(pulumi.RunError, match=f"{advice}.*up --stack staging-foundation`"):
        run_program(lambda: check_cluster_fits(topology, None), outputs=lambda *_: {"outputs": {}}, preview=True)
