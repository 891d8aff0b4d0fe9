"""Importing a cluster that runs Talos 1.15, with etcd's settings in either form."""

import json
from dataclasses import replace

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machinery import parse_configuration
from tests.documents import document
from tests.migration.talos.clusters import PLAIN, ExampleCluster, OlderCluster, configurations
from tests.migration.talos.imported import import_example
from tests.migration.talos.raising import raise_fully
from tests.projects import read_files

pytestmark = pytest.mark.slow

IMAGE = f"factory.talos.dev/metal-installer/{PLAIN}:v1.15.0"
CLUSTER = ExampleCluster(contract="v1.15", image=IMAGE)
ARGUMENTS = {"election-timeout": "2000"}
FIELDS = f"cluster: {{etcd: {{extraArgs: {ARGUMENTS}}}}}"


def test_documents_are_imported_for_the_control_planes_without_the_ca(tmp_path):
    imported = import_example(
        replace(CLUSTER, controlplane=(document("EtcdMemberConfig", extraArgs=ARGUMENTS),)), tmp_path
    )
    assert (imported.cluster["versions"]["contract"], imported.waived) == ("v1.15", set())
    files = read_files(imported.patches)
    assert {name.partition("/")[0] for name, text in files.items() if b"EtcdMemberConfig" in text} == {"controlplane"}
    assert b"EtcdCAConfig" not in b"".join(files.values())
    assert not imported.result.secrets


def test_contract_has_the_etcd_ca_where_the_config_has_it(tmp_path):
    texts = configurations(replace(CLUSTER, contract="v1.14"))
    for name, text in configurations(CLUSTER).items():
        for kind in ("DiskSMARTConfig", "WorkloadResourceConfig"):
            texts[name] += f"---\n{json.dumps(parse_configuration(text).of_kind(kind)[0].values)}\n"
        texts[name] = texts[name].replace("port: 7445\n", "port: 7445\nreadinessCheck: true\n")
    imported = import_example(texts, tmp_path)
    assert (imported.cluster["versions"]["contract"], imported.waived) == ("v1.14", set())


@pytest.mark.parametrize(
    "cluster", [replace(CLUSTER, contract="v1.14"), OlderCluster(image=IMAGE)], ids=["v1.14", "v1.13"]
)
def test_imported_fields_are_raised_to_documents(cluster, tmp_path):
    imported = import_example(replace(cluster, controlplane=(FIELDS,)), tmp_path)
    before = imported.config(imported.plan()).find("cluster", "etcd")
    raised = raise_fully(imported, "v1.15")["cp-1"]
    assert "etcd" not in raised.v1alpha1["cluster"]
    assert raised.find("cluster", "etcd") == before
    assert before["extraArgs"] == ARGUMENTS


def test_etcd_documents_beside_the_kubernetes_fields_are_rejected(tmp_path):
    texts = configurations(OlderCluster(image=IMAGE, controlplane=("cluster: {etcd: {$patch: delete}}",)))
    etcd = parse_configuration(configurations(CLUSTER)["cp-1"]).of_kind("EtcdCAConfig")[0]
    texts["cp-1"] += f"---\n{json.dumps(etcd.values)}\n"
    with pytest.raises(FindingsError, match=r"has an EtcdCAConfig and cluster\.ca, but no contract generates both"):
        import_example(texts, tmp_path)
