"""Reading the deployed cluster from the Pulumi state."""

from talos_stacks.machineconfig.config_images import ConfigImages
from tests.components.changes.support import deployed_resources, lab_plan, read_state


def test_cluster_stays_bootstrapped_after_its_bootstrap_node_retires():
    resources = deployed_resources(lab_plan(), bootstrapped=False)
    resources[0]["outputs"] |= {"bootstrap": "machine_bootstrap"}
    assert read_state(resources).is_bootstrapped


def test_repr_of_the_state_contains_no_secret():
    text = repr(read_state(deployed_resources(lab_plan())))
    assert "key:" not in text and "token" not in text


def test_images_in_file_contents_and_extensions_are_ignored():
    config = "machine:\n    files:\n        - content: |\n            install:\n                image: no\n"
    assert ConfigImages.of(config) == ConfigImages("", "")
    config += (
        "    install:\n        disk: /dev/sda\n        extensions:\n            - image: no\n        image: 'yes:v1'\n"
    )
    assert ConfigImages.of(config) == ConfigImages("yes:v1", "")


def test_node_is_unconfigured_while_its_replacement_is_unfinished():
    resources = deployed_resources(lab_plan())
    next(item for item in resources if item["urn"].endswith("Membership::lab-worker-01"))["pendingReplacement"] = True
    state = read_state(resources)
    assert state.nodes.keys() - state.configured == {"lab-worker-01"}


def test_refresh_results_mark_reverted_and_reset_nodes():
    resources = [
        {"type": f"talos-lifecycle:index:{kind}", "urn": f"urn::{name}", "outputs": outputs}
        for kind, name, outputs in [
            ("Departure", "master-1", {"back": True}),
            ("Departure", "master-2", {}),
            ("Membership", "cp-1", {"stage": "maintenance"}),
            ("Membership", "cp-2", {"stage": None}),
        ]
    ]
    state = read_state(resources)
    assert state.removed_kubeadm_nodes == {"master-2"} and state.reset_nodes == {"cp-1"}
