"""Patches that a program passes as Python values."""

import enum
import json
from pathlib import Path

import pulumi
import pytest
from talos_stacks.components.inputs.patches import read_patches
from talos_stacks.components.inputs.topology import topology_output

from talos_stacks import (
    Cluster,
    ClusterArgs,
    MachineConfig,
    MachineConfigArgs,
    MachineSecrets,
    MachineSecretsArgs,
    run_with_mocks,
)
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.yaml.load import load
from talos_stacks.state.own_program import PATCHES, TOPOLOGY
from tests.components.library_guide import snippet
from tests.components.offline import no_network  # noqa: F401 - an autouse fixture
from tests.projects import write_files
from tests.versions import CONTRACT_1_13, CONTRACT_1_14

SETTINGS = {
    "name": "cloud",
    "versions": CONTRACT_1_13,
    "platform": {"kind": "bare-metal", "talosPlatform": "nocloud"},
    "network": {"nodes": "10.0.1.0/24"},
    "nodes": [
        {"name": "cp", "role": "controlplane", "address": "10.0.1.11"},
        {"name": "w", "role": "worker", "address": "10.0.1.12"},
    ],
}


def env(**variables):
    return {"machine": {"env": variables}}


def env_of(text):
    return dict(parse_configuration(text).find("machine", "env") or {})


def run(folder, patches, **keys):
    def program():
        args = ClusterArgs(SETTINGS | keys, patches=patches, config_secrets={"token": "hunter2"})
        pulumi.export("role", Cluster("main", args).machine_config("worker"))

    return run_with_mocks(program, folder=folder)


@pytest.mark.slow
def test_patches_merge_with_files_in_the_order_of_their_paths(tmp_path):
    write_files(tmp_path, {"patches/all/71-file.yaml": b"machine: {env: {A: file, B: file}}"})
    template = 'machine: {env: {T: {{ secret("token") | flow }}, I: {{ include("manifests/i") }} }}'
    patches = {
        "worker/70-secret.yaml.j2": template,
        "manifests/i": "included\n",
        "all/72-late.yaml": env(B="late"),
        "all/70-early.yaml": [
            env(A="early", C="{{ x }}"),
            {"apiVersion": "v1alpha1", "kind": "WatchdogTimerConfig", "device": "/dev/watchdog0"},
        ],
    }
    stack = run(tmp_path, patches)
    common = {"A": "file", "B": "late", "C": "{{ x }}"}
    assert env_of(stack.machine_configs["cp"]) == common and "/dev/watchdog0" in stack.machine_configs["cp"]
    assert (
        env_of(stack.machine_configs["w"])
        == env_of(stack.outputs["role"])
        == common | {"T": "hunter2", "I": "included"}
    )


@pytest.mark.slow
def test_errors_of_keys_values_and_checks_are_reported_together(tmp_path):
    patches = {"al/70-a.yaml": env(), "all/70-b.yaml": env(A={1}), "worker/70-c.yaml": {"machine": {"kubelt": {}}}}
    with pytest.raises(pulumi.RunError, match=r"(?s)3 errors.*al/70-a.*70-b.*patches/worker/70-c.yaml:2 \(w\).*kubelt"):
        run(tmp_path, patches)


@pytest.mark.slow
def test_output_in_a_patch_points_to_data_and_config_secrets(tmp_path):
    def program():
        Cluster("main", ClusterArgs(SETTINGS, patches={"all/70-a.yaml": env(A=pulumi.Output.secret("hunter2"))}))

    with pytest.raises(pulumi.RunError, match=r"\].machine.env.A: is a Pulumi Output; .*`data`.*`config_secrets`"):
        run_with_mocks(program, folder=tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "location"),
    [
        (lambda text: {"patches": {"all/70-a.yaml": env(A=text)}}, r"\].machine.env.A"),
        (lambda text: {"patches": {"all/70-a.yaml": f"# {text}"}}, r"70-a.yaml.\]"),
        (lambda text: {"topology": SETTINGS | {"data": {"site": text}}}, "data.site"),
        (lambda text: {"config_secrets": {"token": text}}, "config_secrets.token"),
    ],
    ids=["mapping", "text", "topology", "secret"],
)
def test_output_in_an_f_string_is_rejected(tmp_path, arguments, location):
    def program():
        Cluster("main", ClusterArgs(**{"topology": SETTINGS, **arguments(f"a{pulumi.Output.from_input('b')}")}))

    with pytest.raises(pulumi.RunError, match=f"{location}: has a Pulumi Output that an f-string"):
        run_with_mocks(program, folder=tmp_path)


@pytest.mark.slow
def test_patch_for_an_unknown_node_causes_a_warning_and_read_data_none(tmp_path, monkeypatch):
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", lambda text, *_: warnings.append(text))
    patches = {"node/w1/70-a.yaml": env(A="a"), "all/70-b.yaml.j2": "machine: {env: {B: {{ cluster.data.site }} }}"}
    run(tmp_path, patches, data={"site": "north"})
    (warning,) = (text for text in warnings if "patches/" in text or "site" in text)
    assert warning.startswith("patches/node/w1/70-a.yaml: applies to no node: there is no node w1; rename it to w")


@pytest.mark.slow
def test_machine_config_component_takes_patches(tmp_path):
    def program():
        secrets = MachineSecrets("secrets", MachineSecretsArgs.from_topology(SETTINGS))
        args = MachineConfigArgs.for_nodes(SETTINGS, secrets.bundle, patches={"worker/70-a.yaml": env(A="on")})
        pulumi.export("text", MachineConfig("w", args["w"]).text)

    assert env_of(run_with_mocks(program, folder=tmp_path).outputs["text"]) == {"A": "on"}


@pytest.mark.slow
def test_state_gets_the_patches_even_with_the_topology_of_the_stack_file(tmp_path):
    def program():
        assert topology_output(ClusterArgs.from_config().validate()) == {}
        pulumi.export(
            "stored", topology_output(ClusterArgs.from_config(patches={"all/70-a.yaml": env(A="a")}).validate())
        )

    stored = run_with_mocks(program, folder=tmp_path, config={"talos-stacks:cluster": SETTINGS}).outputs["stored"]
    assert json.loads(stored[TOPOLOGY]) == SETTINGS
    assert load(json.loads(stored[PATCHES])["all/70-a.yaml"]) == [env(A="a")]


@pytest.mark.slow
def test_examples_of_the_guide_run(tmp_path):
    names = {"topology": SETTINGS | {"versions": CONTRACT_1_14}}

    def program():
        exec(snippet("ClusterArgs(topology, patches=patches)", "library-patches"), names)

    def with_outputs():
        names.update(proxy_url=pulumi.Output.from_input("http://proxy.example.net:3128"), token="hunter2")
        exec(snippet("config_secrets=", "library-patches"), names)

    assert "vm.max_map_count" in run_with_mocks(program, folder=tmp_path).machine_configs["w"]
    config = run_with_mocks(with_outputs, folder=tmp_path).machine_configs["w"]
    assert "proxy.example.net" in config and "hunter2" in config


class Mode(str, enum.Enum):  # noqa: UP042 - unlike a StrEnum, it prints its name
    FAST = "fast"


def test_strings_stay_strings(tmp_path):
    strings = ["on", "no", "0755", "1e3", "~", "", "{{ x }}", "<<", "2027-01-01", "a: b", " a\n\nb\n", "#", Mode.FAST]
    document = {"values": strings, "keys": dict.fromkeys(strings[:9], 1), "others": [True, None, 493, 0.5, {}, []]}
    texts, errors = read_patches({"all/70-a.yaml": document}, tmp_path)
    assert (load(texts["all/70-a.yaml"]), errors) == ([document], [])


def containing_itself():
    value = {}
    value["again"] = value
    return value


@pytest.mark.parametrize(
    ("key", "value", "error"),
    [
        ("all/70-file.yaml", "", "is also the file patches/all/70-file.yaml.j2; rename or remove"),
        ("patches/all/70-a.yaml", "", "remove patches/ from the key"),
        ("70-a.yaml", "", "applies to no node; start it with all/"),
        ("all/more/70-a.yaml", "", "applies to no node"),
        ("node/70-a.yaml", "", "applies to no node"),
        ("node/../70-a.yaml", "", "is not a valid path"),
        ("/all/70-a.yaml", "", "is not a valid path"),
        ("workers/70-a.yaml", "", "has the unknown folder workers; rename it to worker"),
        ("platform/proxmx/70-a.yaml", "", "rename it to proxmox"),
        ("all/70-a", "", "is not a valid patch name"),
        ("manifests/apps/A.yaml", "", "is not a valid manifest name"),
        (Path("all/70-a.yaml"), "", "is not a path; use a string"),
        ("all/70-a.yaml", None, "is a value of the type NoneType; pass a string, a mapping"),
        ("all/70-a.yaml", ["text"], '"][0]: is a value of the type str; pass each document as a mapping'),
        ("all/70-a.yaml", env(A=b"hunter2"), '"].machine.env.A: is a value of the type bytes; use a string'),
        ("all/70-a.yaml", {"machine": {1: "a"}}, '"].machine: has a key that is 1; use a string'),
        ("all/70-a.yaml", containing_itself(), '"].again: contains itself'),
        ("all/70-a.yaml.j2", env(A="{{ x }}"), "is a template, but its value is no string"),
        ("all/10-hostname.yaml.disabled", "text", "only disables a built-in patch"),
    ],
)
def test_invalid_patch_is_rejected_with_a_fix(tmp_path, key, value, error):
    write_files(tmp_path, {"patches/all/70-file.yaml.j2": b""})
    texts, (finding,) = read_patches({key: value}, tmp_path)
    assert texts == {} and error in str(finding) and "hunter2" not in str(finding)


def test_patch_overrides_or_disables_a_built_in_one(tmp_path):
    sources = Sources(tmp_path, {"all/10-hostname.yaml": "ours", "all/60-certificates.yaml.disabled": ""})
    texts = {source: sources.text(path) for path, source in sources.files("all")}
    assert [text for source, text in texts.items() if source.startswith(("all/10-h", "all/60-c"))] == ["ours"]


def test_file_wins_over_the_stored_patch_that_has_moved_there(tmp_path):
    write_files(tmp_path, {"patches/worker/70-a.yaml.j2": b"file"})
    sources = Sources(tmp_path / "patches", {"worker/70-a.yaml": "stored"})
    assert [sources.text(path) for path in sources.own_files("worker").values()] == ["file"]
