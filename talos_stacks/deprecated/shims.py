"""The old attributes, keywords and signatures of classes and functions that still exist."""

from collections.abc import Callable, Mapping
from typing import Any

from talos_stacks.deprecated.members import removed_field, renamed, retired_method, retired_text
from talos_stacks.deprecated.signatures import legacy_signature, removed_parameter

SHIMS: Mapping[str, Mapping[str, Callable[[Any], Any]]] = {
    "talos_stacks.clients.kubernetes.client": {"KubernetesError": renamed(said="message")},
    "talos_stacks.clients.kubernetes.nodes": {"Node": renamed(heard="is_reporting")},
    "talos_stacks.clients.talos.errors": {"TalosError": renamed(cure="hint"), "NotReady": renamed(cure="hint")},
    "talos_stacks.components.foundation.foundation": {"Foundation": renamed(ground="network")},
    "talos_stacks.components.images": {"BootImages.__init__": legacy_signature("init_boot_images")},
    "talos_stacks.components.machine_config": {"MachineConfig.__init__": legacy_signature("init_machine_config")},
    "talos_stacks.components.machine_secrets": {"MachineSecrets.__init__": legacy_signature("init_machine_secrets")},
    "talos_stacks.components.nodes.base": {"PlatformModule": renamed(WORDS="messages")},
    "talos_stacks.components.inputs.plan": {
        "prepare": renamed(beside="other_errors"),
        "check_changes": renamed(beside="other_errors"),
    },
    "talos_stacks.deployed.roster": {"recorded_roster": removed_parameter("cluster", 1)},
    "talos_stacks.deployed.state": {"DeployedState": renamed(applied="nodes")},
    "talos_stacks.findings": {
        "Location": renamed(is_in_a_stack_file="is_in_stack_file"),
        "Finding": renamed(place="location", cure="hint"),
        "Finding.at": renamed(cure="hint"),
    },
    "talos_stacks.health.controllers": {"failure": removed_parameter("source", 2)},
    "talos_stacks.health.quorum": {
        "Decision": renamed(yes="allowed", words="message", cure="hint", lacking="non_voters", lasting="is_final")
    },
    "talos_stacks.machineconfig.diff": {"Change": retired_text("display_path", "location")},
    "talos_stacks.machineconfig.immutable_fields": {"ImmutableChange": retired_text("path", "location")},
    "talos_stacks.machineconfig.impact": {"Effect": renamed(path="subject")},
    "talos_stacks.simulator.fake_providers.resource": {"Resource": renamed(stores_failed_plan="uses_plugin_sdk")},
    "talos_stacks.simulator.machine.mini_apiserver.selectors": {"matches": renamed(node="obj")},
    "talos_stacks.simulator.machine.services.kubelet": {
        "Kubelet": retired_method("apply_labels", "talos_stacks.deprecated.retired_simulator:apply_labels")
    },
    "talos_stacks.simulator.rehearsal.html_summary": {"write": renamed(seconds="outcome")},
    "talos_stacks.simulator.rehearsal.report": {"summary": renamed(seconds="outcome")},
    "talos_stacks.topology.node": {
        "Platform": renamed(door="port_forward_mode", entrances="gateway_addresses", stands_on="foundation_stack")
    },
    "talos_stacks.topology.node_ranges": {
        "NodeList": renamed(written="entry_indexes", faults="errors", in_file="file_path")
    },
    "talos_stacks.topology.platforms.base": {"PlatformKind": removed_field("user_data")},
    "talos_stacks.topology.stackfile.syntax": {"StackFileError": renamed(cure="hint")},
    "talos_stacks.topology.topology": {
        "Topology": renamed(move="migration", home_of="subnet_of", of_those_that_stay="without_inactive_nodes")
    },
}
"""A decorator for each class, function or method, by the module that defines it. It is applied as that loads."""
