"""State entries of nodes, and topologies, for the tests of a destroy."""

from talos_stacks.core import tokens
from tests.cli.states import secret
from tests.e2e.support.small import small_cluster

CONFIG = "machine:\n    type: worker\n    network:\n        hostname: {}\ncluster:\n    clusterName: real\n"


def resource(kind, name, parent=tokens.BRING_UP, **entry):
    return {"urn": f"urn:pulumi:lab::talos-stacks::{tokens.CLUSTER}${parent}${kind}::{name}", "type": kind, **entry}


def membership(name, address, **inputs):
    return resource(tokens.MEMBERSHIP, name, inputs={"address": address, "machineType": "worker", **inputs})


def configured(name, address):
    inputs = {"node": address, "machineConfigurationInput": secret(f"version: v1alpha1\n{CONFIG.format(name)}")}
    return [membership(name, address), resource(tokens.CONFIGURATION_APPLY, name, inputs=inputs)]


def behind_gateway(kind):
    cluster = small_cluster(kind) | {"firewall": dict.fromkeys(("talosApi", "kubernetesApi"), "198.51.100.0/24")}
    cluster["platform"] = {"gateway": {"address": "203.0.113.20"}, "talosApi": {"open": True}} | cluster["platform"]
    return cluster


def migrating():
    old = {"name": "old", "role": "controlplane", "address": "10.30.0.131"}
    cluster = small_cluster("bare-metal") | {"kubeadm": {"nodes": [old]}, "secrets": {"importFrom": "secrets.yaml"}}
    cluster["nodes"][0]["replaces"] = "old"
    return cluster | {"endpoint": "https://k8s.example.net:6443"}
