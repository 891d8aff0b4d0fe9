"""Invalid input is reported before any resource is created, all at once and without a traceback."""

from collections.abc import Iterator

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = pytest.mark.stack


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("preview"))
    rehearsal.start()
    try:
        yield rehearsal
    finally:
        rehearsal.down()


def rejected_update(lab: Rehearsal) -> str:
    output = lab.up(fails=True)
    assert "Traceback" not in output
    assert output.partition("Diagnostics:")[2].count("nothing was changed") == 1
    assert [resource for resource in lab.state() if resource["type"] != "pulumi:pulumi:Stack"] == []
    return output


def test_topology_errors_are_reported_together(lab: Rehearsal) -> None:
    valid = lab.topology
    lab.topology = valid | {"colour": "blue", "versions": valid["versions"] | {"kubernetes": "v1.99.0"}}
    lab.save()
    output = rejected_update(lab)
    lab.topology = valid
    lab.save()
    assert "2 errors; nothing was changed" in output
    assert "colour" in output and "v1.99.0" in output


def test_stack_file_without_a_cluster_is_rejected(lab: Rehearsal) -> None:
    file = lab.project / "Pulumi.lab.yaml"
    text = file.read_text()
    file.write_text("config: {}\n")
    output = rejected_update(lab)
    file.write_text(text)
    assert "1 error; nothing was changed" in output


def test_template_errors_name_file_line_nodes_and_unset_secret(lab: Rehearsal) -> None:
    lab.patch("worker/50-broken.yaml.j2", "machine:\n  sysctls:\n    a: '{{ node.ip6 }}'\n")
    lab.patch("controlplane/50-secret.yaml.j2", 'machine:\n  sysctls:\n    a: \'{{ secret("not" ~ "Set") }}\'\n')
    output = rejected_update(lab)
    assert "patches/worker/50-broken.yaml.j2:3 (lab-worker-01, lab-worker-02)" in output and "ip6" in output
    assert "notSet" in output and "pulumi config set --secret notSet --stack lab`" in output
