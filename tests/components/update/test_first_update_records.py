"""What the first update of a cluster tells the command, and the next update."""

import pytest

from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.components.mocked import RecordingMonitor, requests, run_program, standard_program
from tests.e2e.support.small import small_cluster
from tests.reports import reported, request_report
from tests.versions import CONTRACT

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("imports", [True, False])
def test_only_an_import_of_the_secrets_does_without_pulumis_plan(imports, tmp_path, monkeypatch):
    cluster = small_cluster("bare-metal") | ({"secrets": {"importFrom": "machineSecrets"}} if imports else {})
    secrets = {"machineSecrets": write_secrets_yaml(generate_secrets(CONTRACT))} if imports else {}
    request_report(tmp_path, monkeypatch)
    requests(cluster, secrets=secrets, preview=True)
    assert list(reported().unplannable) == (["imports the machine secrets"] if imports else [])


def test_new_cluster_knows_all_its_earlier_values():
    """Otherwise a later change of a value that Talos reads once could pass for a revert."""
    stored = {}

    class Monitor(RecordingMonitor):
        def RegisterResourceOutputs(self, request):  # noqa: N802 - the gRPC method name
            stored.update(request.outputs.items())
            return super().RegisterResourceOutputs(request)

    run_program(standard_program, config={"talos-stacks:cluster": small_cluster("bare-metal")}, engine=Monitor)
    assert stored["knowsEarlierValues"] is True
