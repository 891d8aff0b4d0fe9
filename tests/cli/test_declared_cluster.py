"""`check`, `render`, `explain` and `diff` for a program that has the topology or passes patches."""

import json
import socket
from pathlib import Path

import pytest

from tests.components.library_guide import snippet
from tests.docs.outputs import assert_documented
from tests.pipelines.gitlab import commit, git
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow

TOPOLOGY = {
    "name": "edge",
    "versions": dict(CONTRACT_1_13),
    "platform": {"kind": "bare-metal", "talosPlatform": "nocloud"},
    "network": {"nodes": "10.0.1.0/24"},
    "nodes": [{"name": "cp", "role": "controlplane", "address": "10.0.1.11"}],
}
WITH_OUTPUTS = """
server = pulumi.CustomResource("cloud:index:Server", "cp", {"address": "10.0.1.99"}, machine_options())
topology["nodes"][0] |= {"address": server.address, "machine": server}
topology["data"] = {"zone": server.id}
patches["all/70-a.yaml.j2"] = 'machine: {env: {ZONE: {{ cluster.data.zone }}, TOKEN: {{ secret("token") | flow }} }}'
secrets["token"] = server.id
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    (tmp_path / "Pulumi.edge.yaml").write_text("config: {}\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("NO_COLOR", "1")
    return tmp_path


def write_program(code="", args="ClusterArgs(topology, patches=patches, config_secrets=secrets)"):
    Path("__main__.py").write_text(
        "import pulumi\nfrom talos_stacks import Cluster, ClusterArgs, machine_options\n"
        f"topology, patches, secrets = {TOPOLOGY!r}, {{}}, {{}}\n{code}\nprint('noise')\nCluster('main', {args})\n"
    )


def set_variable(value):
    return f"patches['all/70-a.yaml'] = {{'machine': {{'env': {{'SITE': {value!r}}}}}}}"


def test_program_of_the_guide_has_no_findings(run):
    Path("Pulumi.edge.yaml").rename("Pulumi.north.yaml")
    Path("__main__.py").write_text(snippet("SITES"))
    assert run("check")[:2] == (0, "north: no findings\n")


def test_check_reports_the_errors_of_the_topology_and_of_invalid_patches(run):
    write_program("topology['nodes'][0]['address'] = '10.0.2.11'\npatches['70-a.yaml'] = ''")
    code, out, _ = run("check")
    assert code == 2 and "__main__.py: nodes[0].address: 10.0.2.11" in out and 'patches["70-a.yaml"]: applies' in out


def test_check_names_the_outputs_and_reports_what_does_not_depend_on_them(run):
    write_program(WITH_OUTPUTS + "patches['all/71-b.yaml'] = {'machine': {'kubelt': {}}}")
    code, out, err = run("check", "--output", "json")
    assert code == 2 and [finding["file"] for finding in json.loads(out)["findings"]] == ["patches/all/71-b.yaml"]
    assert_documented("library-outputs", err)


def test_render_shows_the_key_of_an_output_and_no_substitute(run):
    write_program(WITH_OUTPUTS)
    code, _, err = run("render")
    final = Path("out/edge/cp/final.yaml").read_text()
    assert code == 0 and "only an update knows" in err
    assert "https://<nodes[0].address>:6443" in final and "ZONE: <data.zone>" in final and "<secret token>" in final
    texts = "".join(path.read_text() for path in Path("out/edge").rglob("*.*"))
    assert not any(value in texts for value in ("10.0.1.128", "10.0.1.99", ".invalid", "cp-id"))
    assert json.loads(Path("out/edge/rendering.json").read_text())["unknown"] == ["nodes[0].address", "data.zone"]
    assert run("diff", "--from", "out", "--to", "out")[0] == 0
    code, _, err = run("render", "--show-secrets")
    assert code == 1 and "only its program's real run knows" in err


def test_patches_of_the_program_count_with_the_topology_of_the_stack_file(run):
    Path("Pulumi.edge.yaml").write_text(json.dumps({"config": {"talos-stacks:cluster": TOPOLOGY}}))
    write_program(set_variable("north"), "ClusterArgs.from_config(patches=patches)")
    code, out, _ = run("explain", "cp", "machine.env.SITE")
    assert code == 0 and "north" in out and "patches/all/70-a.yaml:3" in out
    code, _, err = run("raise-contract", "--dry-run")
    assert code == 1 and "passes patches, which this command cannot rewrite" in err


def write_program_with_stack_file(code):
    """Write a program that passes its patches for the topology of the stack file."""
    Path("Pulumi.edge.yaml").write_text(json.dumps({"config": {"talos-stacks:cluster": TOPOLOGY}}))
    write_program(code, "ClusterArgs.from_config(patches=patches)")


def test_program_that_fails_is_an_error_unless_only_the_files_are_wanted(run):
    write_program_with_stack_file("ClusterArg.from_config()")
    code, out, _ = run("check")
    assert code == 2 and "__main__.py:4: fails under mocks: NameError for ClusterArg;" in out and "--files-only" in out
    assert run("render")[0] == 1 and not Path("out").exists()
    assert run("check", "--files-only") == (0, "edge: no findings\n", "")
    for command in ("render", "draw", "explain cp cluster.clusterName"):
        assert run(*command.split(), "--files-only")[0] == 0


@pytest.mark.parametrize("code", ["", WITH_OUTPUTS])
def test_program_that_fails_after_its_cluster_is_an_error(run, code):
    write_program(code)
    with Path("__main__.py").open("a") as program:
        program.write("import requestz\n")
    code, out, _ = run("check")
    assert code == 2 and "fails under mocks: ModuleNotFoundError for requestz" in out


@pytest.mark.parametrize(
    ("code", "description"),
    [
        ("int(os.environ['HOOK'])", "4: fails under mocks: ValueError;"),
        ("raise pulumi.RunError(os.environ['HOOK'])", "4: fails under mocks: RunError;"),
        ("getattr(os, os.environ['HOOK'])", "4: fails under mocks: AttributeError;"),
        ("token = 'sesame", "4: fails under mocks: SyntaxError;"),
        ("ClusterArgs.from_config()", "4: fails under mocks: 1 error; nothing was changed talos-stacks:cluster"),
    ],
)
def test_failure_quotes_only_the_messages_of_the_library(run, monkeypatch, code, description):
    monkeypatch.setenv("HOOK", "sesame")
    write_program(f"import os; {code}")
    _, out, err = run("check")
    assert f"__main__.py:{description}" in out and "sesame" not in out + err


def test_diff_runs_the_old_program_but_never_that_of_a_named_new_revision(run, project):
    git(project, "init", "--quiet")
    write_program_with_stack_file(set_variable("north"))
    commit(project)
    write_program_with_stack_file(set_variable("south") + f"\nopen({str(project / 'ran')!r}, 'w')")
    commit(project)
    code, _, err = run("diff", "--stack", "edge", "--from-rev", "HEAD~", "--to-rev", "HEAD")
    assert code == 1 and "would run the program of HEAD" in err and not Path("ran").exists()
    assert run("diff", "--from-rev", "HEAD~", "--to-rev", "HEAD", "--files-only")[0] == 0 and not Path("ran").exists()
    code, out, _ = run("diff", "--from-rev", "HEAD~")
    assert code == 2 and "north" in out and "south" in out


def test_program_gets_no_network_and_no_passphrase(run, monkeypatch):
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "hunter2")
    with socket.create_server(("127.0.0.1", 0)) as server:
        check = "import os, socket; assert 'PULUMI_CONFIG_PASSPHRASE' not in os.environ"
        write_program(f"{check}\nsocket.socket().connect({server.getsockname()})")
        code, _, err = run("render")
    assert code == 1 and "__main__.py:5: fails under mocks: PermissionError: this command gives the program no" in err


def test_check_names_the_provider_functions_that_had_no_result(run):
    write_program("pulumi.runtime.invoke('cloud:index:getImage', {})")
    code, _, err = run("check")
    assert code == 0 and "got empty results from cloud:index:getImage" in err


def test_program_without_a_cluster_is_reported(run):
    Path("__main__.py").write_text("import pulumi\n")
    code, out, _ = run("check")
    assert code == 2 and "has no key talos-stacks:cluster to check" in out
