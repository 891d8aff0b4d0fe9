"""`talos-stacks manifests update`, with the real helm and small charts from a server on this machine."""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machineconfig.placeholder import placeholder
from tests.cli.charts import Charts
from tests.cli.conftest import ROOT, Run

KEPT = "patches/manifests/lab"
CONFIG_MAP = """apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  greeting: {{ .Values.greeting | quote }}
  kubernetes: {{ .Capabilities.KubeVersion.Version }}
"""
SECRET = """apiVersion: v1
kind: Secret
metadata: {name: keys}
data:
  token: {{ .Values.token | b64enc }}
stringData:
  dsn: postgres://app:{{ .Values.token }}@db
"""


@pytest.fixture
def charts(tmp_path: Path) -> Iterator[Charts]:
    folder = tmp_path / "charts"
    folder.mkdir()
    with Charts(folder) as served:
        yield served


def stack(checkout: Path, **found: Any) -> Any:
    """Give the lab stack these charts; return its cluster."""
    file = checkout / "Pulumi.lab.yaml"
    written = yaml.safe_load(file.read_text())
    cluster = written["config"]["talos-stacks:cluster"]
    cluster["manifests"] = {"charts": found}
    file.write_text(yaml.safe_dump(written))
    return cluster


def kept(checkout: Path, name: str) -> list[Any]:
    return list(yaml.safe_load_all((checkout / KEPT / f"{name}.yaml").read_text()))


def test_a_chart_becomes_a_file_that_a_preview_takes_until_the_stack_file_says_something_else(
    run: Run, checkout: Path, charts: Charts
) -> None:
    hello = charts.add("hello", one=CONFIG_MAP, values="greeting: hi")
    cluster = stack(checkout, hello=hello)
    missing = "manifests.charts.hello: is not rendered: there is no patches/manifests/lab/hello.yaml"
    assert missing in run("check", "--stack", "lab")[1]
    assert run("manifests", "update", "--stack", "lab")[:2] == (0, f"rendered {KEPT}/hello.yaml\n")
    data = {"greeting": "hi", "kubernetes": "v1.36.0"}
    metadata = {"name": "hello", "namespace": "kube-system"}
    assert kept(checkout, "hello") == [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}]
    plan = make_plan(cluster, patches=checkout / "patches")
    texts = {name: patches[-1].text for name, patches in plan.patches.items()}
    assert {name for name, text in texts.items() if "greeting" in text} == {
        node.name for node in plan.topology.controlplanes
    }
    charts.__exit__(None, None, None)
    assert run("manifests", "update")[:2] == (0, "every chart is rendered as its stack file has it\n")

    stack(checkout, hello={**hello, "values": {"greeting": "hunter2"}})
    code, said, _ = run("check", "--stack", "lab")
    cure = "run `talos-stacks manifests update`"
    assert code == 2 and f"{KEPT}/hello.yaml was rendered with other settings: values; {cure}" in said
    assert "hunter2" not in said


def test_a_chart_is_taken_by_its_digest_alone(run: Run, checkout: Path, charts: Charts) -> None:
    hello = charts.add("hello", one=CONFIG_MAP)
    other = "sha256:" + "0" * 64
    stack(checkout, hello={**hello, "digest": other}, again={**hello, "chart": "hello", "digest": None})
    code, _, said = run("manifests", "update")
    assert code == 1 and "nothing was written" in said
    assert f"manifests.charts.hello.digest: {other} is not the digest of hello-1.0.0.tgz" in said
    assert f"manifests.charts.again.digest: is missing; write {hello['digest']} if that is the chart" in said
    assert not (checkout / KEPT).exists()


def test_what_is_another_one_in_each_rendering_is_refused_by_object_and_place_and_never_by_value(
    run: Run, checkout: Path, charts: Charts
) -> None:
    key = "apiVersion: v1\nkind: Secret\nmetadata: {name: hubble-server-certs}\n"
    key += 'data: {"tls.key": {{ randAlphaNum 8 | b64enc }}, same: eA==}\n'
    day = (
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: day}\ndata: {made: {{ now | date `2006-01-02` | quote }}}\n"
    )
    pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\n"
    pod += "spec: {containers: [{name: a, image: r:5000/a}, {name: b, image: 'b:1'}]}\n"
    stack(checkout, hubble=charts.add("hubble", key=key, day=day, pod=pod))
    code, _, said = run("manifests", "update")
    assert code == 1 and not (checkout / KEPT).exists()
    lines = [line.partition("manifests.charts.hubble.values: ")[2] for line in said.splitlines()[1:]]
    assert sorted(lines) == [
        "ConfigMap day is another one in each rendering at data.made; give it a fixed value in the chart's values, or"
        " let something in the cluster make it",
        "Pod web runs r:5000/a, which is another image later; give it a tag",
        'Secret hubble-server-certs is another one in each rendering at data["tls.key"]; write into its values'
        " hubble.tls.auto.method: cronJob or certmanager, or hubble.enabled: false",
    ]


def test_secrets_are_marks_in_the_file_and_placeholders_in_the_configuration(
    run: Run, checkout: Path, charts: Charts
) -> None:
    """Also where the chart has encoded them; what it hides in other text is refused."""
    store = charts.add("store", secret=SECRET)
    cluster = stack(checkout, store={**store, "values": {"token": 'secret("storeToken")'}})
    assert run("manifests", "update")[0] == 0
    (found,) = kept(checkout, "store")
    assert "data" not in found
    assert found["stringData"] == {"token": "<secret storeToken>", "dsn": "postgres://app:<secret storeToken>@db"}
    plan = make_plan(cluster, patches=checkout / "patches")
    assert "storeToken" in plan.secrets and placeholder("storeToken", 1) in plan.patches["lab-controlplane-01"][-1].text

    hidden = "kind: ConfigMap\nmetadata: {name: a}\ndata: {a: {{ printf `u:%s` .Values.token | b64enc }}}\n"
    other = charts.add("other", one=hidden)
    stack(checkout, other={**other, "values": {"token": 'secret("storeToken")'}})
    code, _, said = run("manifests", "update")
    assert code == 1 and "encodes a secret together with other text, so its value cannot be put in" in said
    assert "asks for the secret storeToken, and the chart does not use it or changes it" in said


def test_definitions_and_the_namespace_are_there_and_hooks_are_left_out_and_named(
    run: Run, checkout: Path, charts: Charts
) -> None:
    crd = "kind: CustomResourceDefinition\nmetadata: {name: pools.x}\nspec: {scope: Cluster, names: {kind: Pool}}\n"
    pool = "kind: Pool\nmetadata: {name: a}\n---\n# nothing\n---\nkind: Role\nmetadata:\n  name: b\n---\n"
    pool += "kind: List\nitems: [{kind: Service, metadata: {name: c}}]\n"
    hook = "kind: Job\nmetadata: {name: first, annotations: {helm.sh/hook: pre-install}}\n"
    test = "kind: Pod\nmetadata: {name: try, annotations: {helm.sh/hook: test}}\n"
    found = charts.add("pools", pool=pool, hook=hook, test=test, crds=crd)
    stack(checkout, pools={**found, "namespace": "pools", "podSecurity": "privileged"})
    code, _, said = run("manifests", "update")
    assert code == 0 and "pools: left out, as only helm runs hooks: Job first\n" in said
    namespaces = {each["kind"]: each["metadata"].get("namespace") for each in kept(checkout, "pools")}
    assert namespaces == {
        "Namespace": None,
        "CustomResourceDefinition": None,
        "Pool": None,
        "Role": "pools",
        "Service": "pools",
    }
    labels = kept(checkout, "pools")[0]["metadata"]["labels"]
    assert labels == {"pod-security.kubernetes.io/enforce": "privileged"}


def test_a_rendering_without_a_chart_is_removed_and_what_people_wrote_stays(
    run: Run, checkout: Path, charts: Charts
) -> None:
    stack(checkout, hello=charts.add("hello", one=CONFIG_MAP))
    assert run("manifests", "update")[0] == 0
    (checkout / KEPT / "own.yaml").write_text("kind: ConfigMap\n")
    stack(checkout)
    code, said, _ = run("manifests", "update")
    assert code == 0 and "hello.yaml: no chart of its stack" in said
    assert [path.name for path in (checkout / KEPT).iterdir()] == ["own.yaml"]


def test_what_helm_refuses_is_said_for_all_charts_at_once(run: Run, checkout: Path, charts: Charts) -> None:
    hello = charts.add("hello", one="{{ required `a name is needed` .Values.name }}")
    stack(checkout, hello=hello, gone={**hello, "chart": "gone"})
    code, _, said = run("manifests", "update")
    assert code == 1 and "a name is needed" in said
    assert "manifests.charts.gone: cannot be fetched: " in said


def test_staging_with_its_charts_embeds_network_controller_storage_and_runtimes(
    run: Run, checkout: Path, charts: Charts
) -> None:
    shutil.copytree(ROOT / "patches", checkout / "patches", dirs_exist_ok=True)
    written = yaml.safe_load(re.sub("^#(?=      )", "", (ROOT / "Pulumi.staging.yaml").read_text(), flags=re.M))
    cluster = written["config"]["talos-stacks:cluster"]
    for name, value in {"cilium": "k8sServicePort", "scaleway-csi": "controller.scaleway.existingSecretName"}.items():
        chart = cluster["manifests"]["charts"][name]
        chart |= charts.add(name, chart["version"], one=CONFIG_MAP.replace(".greeting", f".{value}"))
    (checkout / "Pulumi.staging.yaml").write_text(yaml.safe_dump(written))
    assert run("manifests", "update", "--stack", "staging")[0] == 0
    plan = make_plan(cluster, patches=checkout / "patches")
    node = plan.topology.nodes[0]
    final = made(plan.topology, node, plan.patches[node.name])
    assert isinstance(final, Final)
    texts = [each["contents"] for each in final.find("cluster", "inlineManifests")]
    found = {(each["kind"], each["metadata"]["name"]): each for text in texts for each in yaml.safe_load_all(text)}
    assert {("RuntimeClass", "gvisor"), ("RuntimeClass", "kata")} < found.keys()
    assert ("Deployment", "scaleway-cloud-controller-manager") in found
    port, secret = (found["ConfigMap", name]["data"]["greeting"] for name in ("cilium", "scaleway-csi"))
    assert int(port) == final.find("machine", "features", "kubePrism", "port") and ("Secret", secret) in found
    assert final.find("cluster", "network", "cni", "name") == "none" and final.find("cluster", "proxy", "disabled")
