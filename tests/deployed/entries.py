"""State entries of nodes, for the tests of a destroy."""

from talos_stacks.pulumi_state import tokens
from tests.cli.states import secret

CONFIG = "machine:\n    type: worker\n    network:\n        hostname: {}\ncluster:\n    clusterName: real\n"


def resource(kind, name, parent=tokens.BRING_UP, **entry):
    return {"urn": f"urn:pulumi:lab::talos-stacks::{tokens.CLUSTER}${parent}${kind}::{name}", "type": kind, **entry}


def membership(name, address, **inputs):
    return resource(tokens.MEMBERSHIP, name, inputs={"address": address, "machineType": "worker", **inputs})


def configured(name, address):
    inputs = {"node": address, "machineConfigurationInput": secret(f"version: v1alpha1\n{CONFIG.format(name)}")}
    return [membership(name, address), resource(tokens.CONFIGURATION_APPLY, name, inputs=inputs)]
