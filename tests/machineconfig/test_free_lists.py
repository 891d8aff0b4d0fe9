"""Lists inside free-form maps, where patches append to each other and to the generated config."""

from pathlib import Path

import pytest

from tests.machineconfig.queries import one_line
from tests.machineconfig.stacks import errors_and_warnings

pytestmark = pytest.mark.slow

SECURITY = one_line("KubeAdmissionControlConfig", "name: PodSecurity, configuration: {%s}")
EXEMPT = SECURITY % "exemptions: {namespaces: [%s]}"
WHOLE = SECURITY % "kind: PodSecurityConfiguration, exemptions: {namespaces: [kube-system], usernames: []}"
TAINT = one_line("KubeletConfig", "config: {registerWithTaints: [{key: gpu, effect: %s}]}")
PROFILE = one_line("KubeSchedulerConfig", "config: {profiles: [{schedulerName: %s}]}")
WEBHOOK = one_line(
    "KubeAuthorizerConfig",
    "name: a, type: Webhook, webhook: {connectionInfo: {type: InClusterConfig},"
    " matchConditions: [{expression: a}, {expression: %s}]}",
)
PROVIDER = one_line("KubeCredentialProviderConfig", "configuration: {providers: [{name: %s, args: [a, a]}]}")


@pytest.mark.parametrize(
    ("first", "second", "place"),
    [
        ("", EXEMPT % "kube-system, web", "first in the generated base config"),
        ("", WHOLE, "first in the generated base config"),
        (EXEMPT % "web", EXEMPT % "web", "first in patches/controlplane/70-a.yaml:1"),
        ("", EXEMPT % "web, web", "first in patches/node/cp1/71-b.yaml:1"),
        (TAINT % "NoSchedule", TAINT % "NoSchedule, value: x", "first in patches/controlplane/70-a.yaml:1"),
        (PROFILE % "a", PROFILE % "a, x: 1", "first in patches/controlplane/70-a.yaml:1"),
        ("", PROVIDER % "ecr}, {name: ecr", "first in patches/node/cp1/71-b.yaml:1"),
        ("", WEBHOOK % "a", "first in patches/node/cp1/71-b.yaml:1"),
    ],
)
def test_duplicate_entry_is_rejected_with_both_locations(first: str, second: str, place: str, tmp_path: Path) -> None:
    files = {"controlplane/70-a.yaml": first, "node/cp1/71-b.yaml": second}
    (line,), _ = errors_and_warnings(tmp_path, {name: text for name, text in files.items() if text})
    assert line.startswith("patches/node/cp1/71-b.yaml:1 (cp1): ")
    assert place in line and line.endswith("set it in one place only: Talos appends lists [free-list-doubles]")


@pytest.mark.parametrize(
    "text",
    [
        EXEMPT % "web",
        SECURITY % "defaults: {enforce: restricted}",
        TAINT % "NoSchedule}, {key: gpu, effect: NoExecute",
        PROFILE % "a}, {schedulerName: b",
        PROVIDER % "ecr",
        WEBHOOK % "b",
        "machine: {pods: [{metadata: {name: a}, spec: {containers: [{name: a, image: a, args: [-v, -v]}]}}]}\n",
    ],
)
def test_distinct_entries_are_allowed(text: str, tmp_path: Path) -> None:
    assert errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": text}) == ((), ())


def test_deleted_admission_plugin_can_be_redefined(tmp_path: Path) -> None:
    delete = one_line("KubeAdmissionControlConfig", "name: PodSecurity, $patch: delete")
    files = {"controlplane/70-a.yaml": delete, "controlplane/71-b.yaml": WHOLE}
    assert errors_and_warnings(tmp_path, files) == ((), ())


def test_repeated_audit_rule_warns(tmp_path: Path) -> None:
    rules = one_line(
        "KubeAuditPolicyConfig", "configuration: {rules: [{level: None, users: [a]}, {users: [a], level: None}]}"
    )
    refused, (line,) = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": rules})
    assert refused == ()
    assert "entry 1 has no effect in KubeAuditPolicyConfig:configuration.rules, because patches/controlplane/" in line
    assert "70-a.yaml:1 already sets it" in line


def test_duplicate_entry_is_shown_unless_it_is_secret(tmp_path: Path) -> None:
    (line,), _ = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": SECURITY % "users: ['{x}', '{x}']"})
    assert "(cp1): {x} appears twice in KubeAdmissionControlConfig" in line
    (line,), _ = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": SECURITY % "tokens: [hunter2, hunter2]"})
    assert "(cp1): entry 1 appears twice in KubeAdmissionControlConfig" in line and "hunter2" not in line
