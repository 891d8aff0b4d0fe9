"""The text of a patch after a rewrite for a newer contract."""

from dataclasses import replace

import pytest

from talos_stacks.machineconfig.contracts.patch_rewrite import RewriteOptions, rewrite_patch, suggest_template
from talos_stacks.machinery.releases.versions import Contract

DOCUMENTS = RewriteOptions(Contract(1, 14))
HOSTNAME = RewriteOptions(Contract(1, 12))


def test_comments_and_layout_follow_their_values() -> None:
    old = """\
# Tuning for the database nodes.
machine:
    certSANs: [a.example.net]  # stays
    # The kubelet.
    kubelet:
        # Ask the platform team first.
        extraArgs:   # flags
            # more logs
            v: '2'

            node-labels: "a=b" # legacy
        extraConfig: {maxPods: 200}
    network:
        nameservers:
            - 10.0.0.2 # the router
    features:
        rbac: true # since 2021
---
# untouched
kind:   WatchdogTimerConfig
"""
    assert (
        rewrite_patch(old, DOCUMENTS).template
        == """\
# since 2021
# Tuning for the database nodes.
machine:
    certSANs: [a.example.net]  # stays
---
# The kubelet.
apiVersion: v1alpha1
kind: KubeletConfig
# Ask the platform team first.
extraArgs:   # flags
    # more logs
    v: '2'

    node-labels: "a=b" # legacy
config: {maxPods: 200}
---
apiVersion: v1alpha1
kind: ResolverConfig
# the router
nameservers:
  - address: 10.0.0.2
---
# untouched
kind:   WatchdogTimerConfig
"""
    )


def test_only_control_planes_get_their_documents_from_a_shared_patch() -> None:
    old = "cluster: { proxy: { disabled: yes } }\nmachine: { nodeLabels: { a: 1.10 } }\n"
    assert rewrite_patch(old, replace(DOCUMENTS, reaches_workers=True)).template == (
        "apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: { a: 1.10 }\n{% if node.is_controlplane %}\n"
        "---\napiVersion: v1alpha1\nkind: KubeProxyConfig\nenabled: false\n{% endif %}\n"
    )


def test_aliases_are_expanded() -> None:
    old = "machine:\n  nodeLabels: &same { a: b } # both\n  nodeAnnotations: *same\n"
    assert rewrite_patch(old, DOCUMENTS).template.endswith("labels: # both\n  a: b\nannotations:\n  a: b\n")


def test_addition_to_a_bond_keeps_the_kind_of_the_link() -> None:
    old = "machine: { network: { interfaces: [{ interface: bond0, mtu: 9000 }] } }\n"
    options = replace(DOCUMENTS, link_kinds={"bond0": "BondConfig"})
    assert rewrite_patch(old, options).template == "apiVersion: v1alpha1\nkind: BondConfig\nname: bond0\nmtu: 9000\n"


def test_json_patch_becomes_a_strategic_merge_patch() -> None:
    old = """\
# another name
- { op: add, path: /machine/certSANs/-, value: a.example.net }
- { op: remove, path: /machine/nodeLabels/example.net~1a }
"""
    assert rewrite_patch(old, HOSTNAME).template == (
        "machine:\n  # another name\n  certSANs: [a.example.net]\n"
        "  nodeLabels:\n    example.net/a:\n      $patch: delete\n"
    )


def test_patch_that_only_repeats_an_old_default_becomes_empty() -> None:
    rewrite = rewrite_patch("machine: { features: { stableHostname: true } }\n", HOSTNAME)
    assert (rewrite.template, rewrite.is_required) == ("", True)


@pytest.mark.parametrize(
    ("patch", "options", "replacement", "is_required"),
    [
        ("- { op: remove, path: /machine/certSANs/0 }", HOSTNAME, "a strategic merge patch", True),
        ("machine: { files: [{ path: /etc/a }] }", DOCUMENTS, "an EtcFileConfig", False),
        ("machine: { install: { wipe: true } }", DOCUMENTS, "provisioning: { wipe: true, diskSelector", True),
        (
            "machine: { network: { interfaces: [{ deviceSelector: { driver: e1000 } }] } }",
            DOCUMENTS,
            "a selector",
            True,
        ),
        ("machine: { network: { interfaces: [{ interface: a, ignore: true }] } }", DOCUMENTS, "otherLinks", True),
        ("cluster: { apiServer: { extraArgs: { oidc-client-id: a } } }", DOCUMENTS, "apiServer.oidc", True),
        ("cluster: { discovery: { registries: { kubernetes: { disabled: false } } } }", DOCUMENTS, "a Discov", True),
    ],
)
def test_field_that_needs_a_decision_is_listed(
    patch: str, options: RewriteOptions, replacement: str, is_required: bool
) -> None:
    ((line, step),) = rewrite_patch(f"# a comment\n{patch}\n", options).manual
    assert (line, step.replacement.startswith(replacement), step.is_required) == (2, True, is_required)


@pytest.mark.parametrize(
    "template",
    [
        "machine:\n{% if node.zone %}\n  nodeLabels: { a: b }\n{% endif %}\n",
        "cluster: { proxy: { disabled: {{ cluster.data.off }} } }\n",
        "machine: { network: { nameservers: {{ cluster.data.servers | flow }} } }\n",
    ],
)
def test_template_whose_new_form_depends_on_its_values_gets_no_suggestion(template: str) -> None:
    assert suggest_template(template, DOCUMENTS) is None
