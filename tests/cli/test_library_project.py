"""The commands in a project that uses ``Cluster`` beside resources of its own."""

from types import SimpleNamespace

from talos_stacks.engine import stack_state
from talos_stacks.engine.stack import project_name
from talos_stacks.engine.workspace import projectfile
from talos_stacks.machinery import client_certificate, generate_secrets
from talos_stacks.project import is_project
from talos_stacks.state import StateIndex
from tests.checkout import ROOT
from tests.cli.states import exported, secret
from tests.docs.outputs import assert_documented

STACK = SimpleNamespace(name="lab")
CLUSTER = "example:index:Site$talos-stacks:index:Cluster"
SECRETS = "talos:machine/secrets:Secrets"


def resource(types, **fields):
    return {"urn": f"urn:pulumi:lab::infra::{types}::name", "type": types.rpartition("$")[2], **fields}


def secrets_outputs(bundle):
    return exported(bundle, client_certificate(bundle.os))["deployment"]["resources"][-1]["outputs"]


def test_state_is_read_from_cluster_component_only():
    unrelated, bundle = generate_secrets("v1.6"), generate_secrets("v1.6")
    resources = [
        resource("pulumi:pulumi:Stack", outputs={"kubeconfig": "of another cluster"}),
        resource(SECRETS, outputs=secrets_outputs(unrelated)),
        resource(CLUSTER, outputs={"kubeconfig": secret("of this cluster")}),
        resource(f"{CLUSTER}${SECRETS}", outputs=secrets_outputs(bundle)),
    ]
    result = stack_state.from_resources(STACK, resources, {})
    assert (result.bundle.cluster_id, result.admin_kubeconfig) == (bundle.cluster_id, "of this cluster")


def test_destroy_keeps_protection_of_user_resources():
    foundation = "talos-stacks:scaleway:Foundation$scaleway"
    ours = [resource(types, protect=True) for types in (f"{CLUSTER}${SECRETS}", f"{foundation}:network/vpc:Vpc")]
    kept = [resource(types, protect=True) for types in ("example:index:Database", f"{foundation}:object/bucket:Bucket")]
    assert stack_state.protected_urns(StateIndex([*ours, *kept])) == [entry["urn"] for entry in ours]


def test_destroy_unprotects_only_the_secrets_that_the_cluster_was_given():
    given, other = (resource(f"{owner}${SECRETS}", protect=True) for owner in ("a:b:Given", "a:b:Other"))
    resources = [given, other, resource(CLUSTER, dependencies=[given["urn"]])]
    assert stack_state.protected_urns(StateIndex(resources)) == [given["urn"]]
    assert (
        stack_state.protected_urns(StateIndex([given, other])) == []
    )  # Nothing would reset the nodes that trust them.


def test_declaring_the_plugin_marks_a_project(tmp_path):
    (tmp_path / "Pulumi.yaml").write_text("name: infra\nruntime: python\n")
    assert not is_project(tmp_path)
    (tmp_path / "Pulumi.yaml").write_text("name: infra\nplugins: {providers: [{name: talos-lifecycle, path: bin}]}\n")
    assert is_project(tmp_path)


def test_project_may_have_any_name(tmp_path):
    (tmp_path / "Pulumi.yaml").write_text('runtime: python\nname: "my-infra" # a comment\n')
    projectfile.check(tmp_path)
    assert project_name(tmp_path / "subfolder") == "my-infra"


def test_check_accepts_the_example_project(run):
    code, out, _ = run("check", "--project", str(ROOT / "docs/examples/library"))
    assert code == 0
    assert_documented("library-check", out)
