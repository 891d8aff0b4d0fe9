"""A mistake gets the same verdict in v1alpha1 fields, in documents, and on a raised cluster that keeps old parts."""

import re
from pathlib import Path

import pytest
import yaml

from talos_stacks.machineconfig import PlanError, make_plan
from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.machineconfig.checks.format_hints import REPLACED
from talos_stacks.machineconfig.checks.waivers import CHANGE_CHECKS
from talos_stacks.machineconfig.contracts.defaults import PARTS, part_of
from talos_stacks.machineconfig.contracts.patch_rewrite import RewriteOptions, rewrite_patch
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machineconfig.redaction import MACHINE_SECRET_PATHS
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tests.machineconfig.stacks import IN_FIELDS, VARIANTS, declined_with, raw, write
from tests.versions import DEFAULT

pytestmark = pytest.mark.slow

MISTAKES = yaml.safe_load(Path(__file__).with_name("same_mistakes.yaml").read_text())

DIFFERENCES = {
    "another check": "The documents express the mistake by other means, which have their own check.",
    "default DHCP": "An entry turns Talos's default DHCP off on its own link, but a document does on all links.",
    "takes effect": "No built-in patch brings a deleted document back, so the patch does override the stack file.",
}
"""The allowed differences. None lets a mistake pass, or turns an error into a warning."""

NOT_COMPARED = {
    "is about the text of a patch": "template-in-plain-file yaml mapping json-patch cannot-be-merged",
    "is about two files": "patch-conflict object-conflict",
    "is about the stack file": "address-behind-nat open-port-forwards open-security-groups platform-vip",
    "is about documents": "kind-and-version unknown-kind document-twice document-rivals",
    "is about the choice of form": """
        form-of-contract delete-misses document-and-field empty-search-domains interface-in-two-forms""",
    "has no setting in documents": """
        authentication-twice file-outside-var kernel-arguments grub-only-arguments machine-certificate trustd-key-usage
        unwritten-file""",
    "applies only under the contract of a kubeadm migration": "kubeadm-etcd",
    "has its setting in the same document from contract v1.12 on": """
        firewall-drops-answers firewall-node-ports host-name host-name-auto no-room too-large
        unapplied-disk-encryption unapplied-firewall unapplied-hostname unapplied-volumes volume-name
        whole-disk-guess""",
    "has its setting only in documents": "anonymous-access first-match kubeprism-readiness",
    "reads no patch": """
        kubeadm-snapshot longhorn-extensions node-fault release-defect secure-boot-firmware size talos-access-admin
        key-in-git plaintext-secret shared-with-stack unlike-peers""",
    "reads Cilium's settings, whose reader runs in both forms in its own test": """
        cilium-dns cilium-pod-network cilium-ports cilium-services cilium-version""",
    "compares with the state": " ".join(CHANGE_CHECKS),
    "repeats what Talos says about each form": "talos-warns talosctl-refuses",
    "reads the settings through unknown-argument": "unverified-argument",
    "reads the same settings as kubelet-subnets and etcd-subnets": "floating-endpoint",
    "applies only before Talos 1.14": "worker-taint",
    "runs in both forms in its own test": """
        kubeadm-encryption listen-address message-size missing-secret removed-by-import unapplied-talos-access""",
}
"""The checks that have no mistake here, by reason."""

OLD_FIELD = re.compile("|".join(re.escape(".".join(field)) for field in REPLACED if field not in MACHINE_SECRET_PATHS))
"""The fields that the default contract rejects. Some secrets have the same path in secrets.yaml."""


def findings_for(folder, mistake, versions, files):
    """Return the errors and the warnings. A patch for control planes is checked on a cluster of one node, for speed."""
    keys = VARIANTS[mistake.get("stack", "plain")] | mistake.get("keys", {})
    own = keys.pop("node", {})
    cluster, layer = raw(**keys, versions=versions), mistake.get("layer", "controlplane")
    cluster["nodes"] = [cluster["nodes"][0] | own, *(cluster["nodes"][1:] if layer != "controlplane" else ())]
    patches = {f"{layer}/7{number}-x.yaml.j2": text for number, text in enumerate(files) if text}
    try:
        return (), make_plan(cluster, patches=write(folder, patches)).warned
    except PlanError as error:
        assert error.plan, error
        return error.findings, error.plan.warned


def verdict(errors, warnings):
    """Return the severity and id of each finding, so that one which is reported twice shows twice."""
    lines = [f"error {finding.check}" for finding in errors]
    return sorted(lines + [f"warning {finding.check}" for finding in warnings if finding.check != "talos-warns"])


def in_own_patch(errors, warnings):
    return {finding.check for finding in (*errors, *warnings) if finding.location.file.endswith("-x.yaml.j2")}


def converted(mistake, key, kept):
    """Return a patch as `raise-contract` writes it for a cluster that keeps some parts."""
    options = RewriteOptions(
        DEFAULT_TALOS.contract,
        reaches_workers=mistake.get("layer") == "all",
        link_kinds={"bond0": "BondConfig"},
        kept_parts=kept,
    )
    return rewrite_patch(f"{mistake[key]}\n", options).template if key in mistake else ""


def patches_for(mistake, kept=()):
    before = converted(mistake, "before", kept)
    if mistake.get("stays") or is_kept(mistake, kept):
        return before, mistake["fields"]
    if "documents" not in mistake:
        return before, converted(mistake, "fields", kept)
    return before, "".join(f"---\n{{apiVersion: v1alpha1, {body}}}\n" for body in mistake["documents"])


def is_kept(mistake, kept):
    return all(part_of(path) in kept for path, _ in leaves(yaml.safe_load(mistake["fields"])))


@pytest.mark.parametrize(
    ("check", "mistake"),
    [pytest.param(check, mistake, id=check) for check, mistakes in MISTAKES.items() for mistake in mistakes],
)
def test_mistake_has_the_same_verdict_in_every_form(check, mistake, tmp_path):
    kept = [part.name for part in PARTS if part.name != mistake.get("moves")]
    fields = findings_for(tmp_path / "fields", mistake, IN_FIELDS, (mistake.get("before"), mistake["fields"]))
    documents = findings_for(tmp_path / "documents", mistake, DEFAULT, patches_for(mistake))
    raised = findings_for(
        tmp_path / "raised", mistake, {**DEFAULT, "withoutDefaults": declined_with(kept)}, patches_for(mistake, kept)
    )

    expected = verdict(*fields)
    assert [line.split()[1] for line in expected].count(check) == 1
    assert verdict(*documents) == mistake.get("instead", expected)
    assert verdict(*raised) == (expected if is_kept(mistake, kept) else mistake.get("instead", expected))
    if check in in_own_patch(*fields):
        assert in_own_patch(*documents) and in_own_patch(*raised)
    for finding in (*documents[0], *documents[1]):
        assert not OLD_FIELD.search(f"{finding.message} {finding.hint}"), "it names a field that the contract rejects"


def test_every_check_is_compared_or_has_a_reason():
    listed = [check for checks in NOT_COMPARED.values() for check in checks.split()]
    missing = sorted(CHECKS.keys() - {*MISTAKES, *listed})
    assert not missing, f"add a mistake for {missing} to tests/machineconfig/same_mistakes.yaml, or to NOT_COMPARED"
    assert sorted([*MISTAKES, *listed]) == sorted(CHECKS), "remove the entry that is listed twice, or is no check"


def test_every_difference_has_a_reason_and_is_still_an_error():
    differing = [mistake for mistakes in MISTAKES.values() for mistake in mistakes if "instead" in mistake]
    assert {mistake["differs"] for mistake in differing} == set(DIFFERENCES)
    assert all(any(line.startswith("error ") for line in mistake["instead"]) for mistake in differing)
