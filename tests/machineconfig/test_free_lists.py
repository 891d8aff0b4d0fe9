"""Lists inside free-form maps, where patches append to each other and to the generated config."""

from pathlib import Path

import pytest

from tests.machineconfig.stacks import errors_and_warnings

SECURITY = "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {%s}}]}}\n"
EXEMPT = SECURITY % "exemptions: {namespaces: [%s]}"
WHOLE = SECURITY % "kind: PodSecurityConfiguration, exemptions: {namespaces: [kube-system], usernames: []}"
TAINT = "machine: {kubelet: {extraConfig: {registerWithTaints: [{key: gpu, effect: %s}]}}}\n"
PROFILE = "cluster: {scheduler: {config: {profiles: [{schedulerName: %s}]}}}\n"
WEBHOOK = (
    "cluster: {apiServer: {authorizationConfig: [{type: Webhook, name: a, webhook: "
    "{matchConditions: [{expression: a}, {expression: %s}]}}]}}\n"
)
PROVIDER = "machine: {kubelet: {credentialProviderConfig: {providers: [{name: %s, args: [a, a]}]}}}\n"


@pytest.mark.parametrize(
    ("first", "second", "place"),
    [
        ("", EXEMPT % "kube-system, web", "first in the generated base config"),
        ("", WHOLE, "first in the generated base config"),
        (EXEMPT % "web", EXEMPT % "web", "first in patches/controlplane/70-a.yaml:1"),
        ("", EXEMPT % "web, web", "first in patches/controlplane/71-b.yaml:1"),
        (TAINT % "NoSchedule", TAINT % "NoSchedule, value: x", "first in patches/controlplane/70-a.yaml:1"),
        (PROFILE % "a", PROFILE % "a, x: 1", "first in patches/controlplane/70-a.yaml:1"),
        (PROVIDER % "ecr", PROVIDER % "ecr", "first in patches/controlplane/70-a.yaml:1"),
        ("", WEBHOOK % "a", "first in patches/controlplane/71-b.yaml:1"),
    ],
)
def test_duplicate_entry_is_rejected_with_both_locations(first: str, second: str, place: str, tmp_path: Path) -> None:
    files = {"controlplane/70-a.yaml": first, "controlplane/71-b.yaml": second}
    (line,), _ = errors_and_warnings(tmp_path, {name: text for name, text in files.items() if text})
    assert line.startswith("patches/controlplane/71-b.yaml:1 (cp1): ")
    assert place in line and line.endswith("set it in one place only: Talos appends lists [free-list-doubles]")


@pytest.mark.parametrize(
    "text",
    [
        EXEMPT % "web",
        SECURITY % "defaults: {enforce: restricted}",
        TAINT.replace("]}}}", ", {key: gpu, effect: NoExecute}]}}}") % "NoSchedule",
        PROFILE.replace("]}}}", ", {schedulerName: b}]}}}") % "a",
        PROVIDER % "ecr",
        WEBHOOK % "b",
        "machine: {pods: [{metadata: {name: a}, spec: {containers: [{name: a, image: a, args: [-v, -v]}]}}]}\n",
    ],
)
def test_distinct_entries_are_allowed(text: str, tmp_path: Path) -> None:
    assert errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": text}) == ((), ())


def test_deleted_admission_plugin_can_be_redefined(tmp_path: Path) -> None:
    delete = "cluster: {apiServer: {admissionControl: {$patch: delete}}}\n"
    files = {"controlplane/70-a.yaml": delete, "controlplane/71-b.yaml": WHOLE}
    assert errors_and_warnings(tmp_path, files) == ((), ())


def test_repeated_audit_rule_warns(tmp_path: Path) -> None:
    rules = "cluster: {apiServer: {auditPolicy: {rules: [{level: None, users: [a]}, {users: [a], level: None}]}}}\n"
    refused, (line,) = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": rules})
    assert refused == ()
    assert "entry 1 has no effect in cluster.apiServer.auditPolicy.rules, because patches/controlplane/70-a" in line
    assert "70-a.yaml:1 already sets it" in line


def test_duplicate_entry_is_shown_unless_it_is_secret(tmp_path: Path) -> None:
    (line,), _ = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": SECURITY % "users: ['{x}', '{x}']"})
    assert "(cp1): {x} appears twice in cluster" in line
    (line,), _ = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": SECURITY % "tokens: [hunter2, hunter2]"})
    assert "(cp1): entry 1 appears twice in cluster" in line and "hunter2" not in line
