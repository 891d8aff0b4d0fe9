"""An entry that an earlier one hides is reported, in each list where the first match wins."""

import pytest

from talos_stacks.machineconfig.checks.first_match import covers
from tests.machineconfig.queries import document, findings_of
from tests.machineconfig.stacks import errors_and_warnings

SIGNED = "keyless: {issuer: 'https://example.net', subject: a}"
IDENTITY, KEY = "{identity: {}}", "{aescbc: {keys: [{name: a, secret: \"{{ secret('a') }}\"}]}}"
ROUTE = "{destination: 10.8.0.0/16, gateway: 10.7.0."
SECOND_LINK = document("LinkConfig", "name: eth1\naddresses: [{address: 10.7.0.1/24}]")


def images(*rules: str) -> str:
    return document("ImageVerificationConfig", f"rules: [{', '.join(f'{{image: {rule}}}' for rule in rules)}]")


def encrypted(*entries: tuple[str, str]) -> str:
    resources = ", ".join(f"{{resources: ['{name}'], providers: [{providers}]}}" for name, providers in entries)
    return document("KubeEtcdEncryptionConfig", f"config: {{resources: [{resources}]}}")


def aliases(*pairs: tuple[str, str]) -> str:
    return "".join(
        document("LinkAliasConfig", f"name: {name}\nselector: {{match: '{match}'}}") for name, match in pairs
    )


def routing(first: str, second: str) -> str:
    return document("RoutingRuleConfig", f"name: '900'\n{first}") + document(
        "RoutingRuleConfig", f"name: '1000'\n{second}"
    )


def firewall(*rules: tuple[str, str]) -> str:
    return "".join(
        document(
            "NetworkRuleConfig",
            f"name: r{index}\nportSelector: {{ports: [{ports}], protocol: tcp}}\ningress: [{{subnet: {subnet}}}]",
        )
        for index, (ports, subnet) in enumerate(rules)
    )


def audit(rules: str) -> str:
    return document("KubeAuditPolicyConfig", f"configuration: {{rules: [{rules}]}}")


def kubespan(filters: str) -> str:
    return document("KubeSpanConfig", f"enabled: true\nfilters: {{endpoints: [{filters}]}}")


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        (images("'*', deny: true", f"ghcr.io/*, {SIGNED}"), "first rule that matches ghcr.io/siderolabs/kubelet"),
        (encrypted(("*.apps", KEY), ("deployments.apps", IDENTITY)), "comes first and masks deployments.apps"),
        (encrypted(("*.*", KEY), ("events", IDENTITY)), "the API server will not start"),
    ],
)
def test_first_match_that_stops_a_component_is_rejected(tmp_path, patch, expected):
    (error,) = findings_of(tmp_path, patch)
    assert error.startswith("error: ") and expected in error and error.endswith("[first-match]")


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        (images(f"ghcr.io/*, {SIGNED}", "ghcr.io/a/*, skip: true"), "the rule for ghcr.io/a/* never applies"),
        (audit("{level: None, verbs: [get, list]}, {level: Request, verbs: [get], users: [a]}"), "all of its requests"),
        (encrypted(("configmaps", f"{IDENTITY}, {KEY}")), "written in plaintext"),
        (aliases(("wan", 'link.driver == "igb"'), ("lan", 'link.driver=="igb"')), "LinkAliasConfig/wan never names"),
        (aliases(("net%d", "true"), ("wan", 'link.driver == "igb"')), "LinkAliasConfig/wan never names"),
        (routing("dst: 10.0.0.0/8\naction: blackhole", "dst: 10.1.0.0/16\ntable: '7'"), "RoutingRuleConfig/1000 never"),
        (firewall(("9100", "10.1.0.0/16"), ("9000-9200", "10.2.0.0/16")), "drops clients that"),
        (SECOND_LINK + document("KubeNodeConfig", "nodeIP: {validSubnets: [10.7.0.0/24]}"), "never uses 10.7.0.0/24"),
        (SECOND_LINK + f"routes: [{ROUTE}2}}, {ROUTE}3}}]", "only one route to 10.8.0.0/16 is used"),
        (kubespan("'!10.0.0.0/8', 0.0.0.0/0"), "!10.0.0.0/8 excludes nothing"),
    ],
)
def test_hidden_entry_is_a_warning(tmp_path, patch, expected):
    (warning,) = findings_of(tmp_path, patch)
    assert warning.startswith("warning: ") and expected in warning and warning.endswith("[unreached]")


def test_lists_in_a_working_order_have_no_finding(tmp_path):
    patches = (
        images("ghcr.io/a/*, skip: true", f"ghcr.io/*, {SIGNED}", f"registry.k8s.io/*, {SIGNED}", "'*', deny: true"),
        audit("{level: Request, verbs: [get], users: [a]}, {level: None, verbs: [get]}, {level: Metadata}"),
        encrypted(("events", IDENTITY), ("*.*", f"{KEY}, {IDENTITY}")),
        aliases(("net%d", "true"), ("lan", 'link.driver == "igb"')),
        routing("dst: 10.0.0.0/8\ntable: '6'", "dst: 10.1.0.0/16\ntable: '7'"),
        firewall(("9100", "10.1.0.0/16"), ("9000-9200", "10.0.0.0/8")),
        SECOND_LINK,
        kubespan("0.0.0.0/0, '!10.0.0.0/8'"),
    )
    assert findings_of(tmp_path, "".join(patches)) == []


@pytest.mark.parametrize(
    ("earlier", "later", "expected"),
    [
        ({"resources": [{"group": ""}]}, {"resources": [{"resources": ["secrets"]}]}, True),
        ({"resources": [{"resources": ["pods/*"]}]}, {"resources": [{"resources": ["pods/log"]}]}, True),
        ({"resources": [{"resources": ["pods"]}]}, {"resources": [{"resources": ["pods/log"]}]}, False),
        ({"resources": [{"resources": ["pods"]}]}, {"resources": [{"group": ""}]}, False),
        (
            {"resources": [{"resources": ["pods"], "resourceNames": ["a"]}]},
            {"resources": [{"resources": ["pods"]}]},
            False,
        ),
        ({"resources": [{"group": "apps"}]}, {"resources": [{"group": ""}]}, False),
        ({"nonResourceURLs": ["/healthz*"]}, {"nonResourceURLs": ["/healthz/etcd"]}, True),
        ({"namespaces": ["a"]}, {"verbs": ["get"]}, False),
    ],
)
def test_audit_rule_covers_only_narrower_rules(earlier, later, expected):
    assert covers(earlier, later) is expected


def test_hidden_kubelet_subnet_is_reported_once_for_all_nodes(tmp_path):
    link = SECOND_LINK.replace("10.7.0.1", "10.7.0.{{ 5 if node.is_controlplane else 6 }}")
    patch = link + document("KubeNodeConfig", "nodeIP: {validSubnets: [10.7.0.0/24]}")
    warnings = errors_and_warnings(tmp_path, {"all/70-x.yaml.j2": patch})[1]
    (line,) = (line for line in warnings if "never uses" in line)
    assert "cp1" in line and "w1" in line
