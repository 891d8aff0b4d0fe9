"""The script that tells the node plugin of Scaleway's CSI driver which Instance it runs on."""

import json
import os
import subprocess

import pytest
import yaml

from tests.checkout import ROOT

SERVER = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
POD = yaml.safe_load((ROOT / "patches/manifests/scaleway-volumes/plugin.yaml").read_text())["spec"]["template"]["spec"]


@pytest.mark.parametrize("indent", [None, 2])
def test_plugin_gets_its_instance_once_the_node_has_a_provider_id(tmp_path, indent):
    """The file's path and form are those of pkg/scaleway/metadata.go in scaleway-csi v0.3.4."""
    (init,), plugin = POD["initContainers"], POD["containers"][0]
    node = {"metadata": {"managedFields": [{"f:providerID": {}}]}, "spec": {}}
    (tmp_path / "node").write_text(json.dumps(node, indent=indent))
    node["spec"]["providerID"] = f"scaleway://instance/fr-par-2/{SERVER}"
    (tmp_path / "initialized").write_text(json.dumps(node, indent=indent))
    (tmp_path / "token").write_text("the-token")
    for name, script in {"curl": 'echo "$*" >request; cat node', "sleep": "mv initialized node"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    variables = {"ACCOUNT": ".", "NODE": "worker", "PATH": f"{tmp_path}:{os.defpath}"}
    service = {"KUBERNETES_SERVICE_HOST": "10.96.0.1", "KUBERNETES_SERVICE_PORT": "443"}
    subprocess.run(init["command"], cwd=tmp_path, env=variables | service, check=True, capture_output=True, timeout=20)
    metadata = json.loads((tmp_path / "instance-data.json").read_text())["ds"]["meta_data"]
    assert metadata == {"id": SERVER, "location": {"zone_id": "fr-par-2"}}
    assert (tmp_path / "request").read_text().endswith("Bearer the-token https://10.96.0.1:443/api/v1/nodes/worker\n")
    folders = {mount["mountPath"] for mount in (init["volumeMounts"][0], plugin["volumeMounts"][0])}
    assert folders == {init["workingDir"]} == {"/run/cloud-init"}
