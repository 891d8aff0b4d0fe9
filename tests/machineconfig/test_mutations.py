"""Each check rejects a valid stack with one mutation, and reports only that problem."""

import json
import shutil
from pathlib import Path
from string import Template
from typing import Any

import pytest
from ruamel.yaml import YAML

from talos_stacks.machineconfig import PlanError, make_plan
from talos_stacks.machineconfig.checks import CHECKS
from talos_stacks.machineconfig.checks.expected_settings import UNAPPLIED_CHECKS
from talos_stacks.machineconfig.checks.waivers import CHANGE_CHECKS
from talos_stacks.machineconfig.contracts.patch_rewrite import RewriteOptions, rewrite_patch
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machineconfig.redaction import MACHINE_SECRET_PATHS as SECRETS
from tests.machineconfig.queries import IN_BOTH_FORMS, document, one_line, plan_errors
from tests.machineconfig.stacks import IN_FIELDS, OLD, PATCHES, VARIANTS, errors_and_warnings, raw, stack, write
from tests.topology.stacks import clusters
from tests.versions import CONTRACT, CONTRACT_1_13, CONTRACT_1_14, DEFAULT, KUBERNETES, TALOS

pytestmark = pytest.mark.slow

TESTED_ELSEWHERE = {
    "firewall-node-ports",
    *("etcd-other-addresses", "floating-endpoint"),
    *("address-behind-nat", "platform-vip"),
    *("open-port-forwards", "open-security-groups"),
    *("disk-name", "disk-twice", "etcd-second-network", "grub-only-arguments", "unusable-address"),
    *("cilium-dns", "cilium-pod-network", "cilium-ports", "cilium-services", "cilium-version"),
    "ipvs-modules",
    "unlike-peers",
    *("kubeprism-readiness", "trustd-key-usage"),
    "second-cni",
    "secure-boot-firmware",
    "longhorn-extensions",
    "removed-by-import",
    *("kubeadm-encryption", "kubeadm-etcd", "kubeadm-snapshot", "message-size", "secret-in-clear", "size"),
    *(
        "delete-misses",
        "extension-waits",
        "talos-warns",
        "talosctl-refuses",
        "kms-only",
        "bus-path",
        "node-fault",
        *("key-in-git", "plaintext-secret", "shared-with-stack"),
    ),
    *("unknown-argument", "unverified-argument", "etcd-image", "runtime-value", "resource-quantity"),
    *(f"talos-access-{name}" for name in ("admin", "audit", "disabled", "identity", "namespaces", "secret")),
    *("no-address", "no-address-guess", "release-defect", "argument-conflict", "overridden-argument", "overwritten"),
    *("file-syntax", "file-syntax-guess", "audit-policy", "first-match", "health-probe"),
    *("machine-certificate", "empty-search-domains", "listen-address"),
    *UNAPPLIED_CHECKS,
    *CHANGE_CHECKS,
}
"""Checks without an entry in mutations.yaml, because they need a special setup. They have their own tests."""
VERSIONS = {
    "default": DEFAULT,
    "fields": IN_FIELDS,
    "talos-1.14": CONTRACT_1_14,
    "talos-1.13": CONTRACT_1_13,
    "talos-1.11": OLD,
}
LABEL = {"worker/70-x.yaml": "apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {node-role.kubernetes.io/db: a}\n"}


def mutations() -> list[dict[str, Any]]:
    entries: list[dict[str, Any]] = YAML(typ="safe").load(Path(__file__).with_name("mutations.yaml").read_text())
    return entries


@pytest.mark.parametrize("mutation", mutations(), ids=lambda mutation: mutation["rule"])
def test_mutation_produces_exactly_its_expected_finding(mutation: dict[str, Any], tmp_path: Path) -> None:
    changes = VARIANTS[mutation.get("stack", "plain")] | {"versions": VERSIONS[mutation.get("versions", "default")]}
    before = errors_and_warnings(tmp_path, {}, **changes)[1] if mutation.get("warns") else ()
    refused, warned = errors_and_warnings(tmp_path, mutation["files"], **changes)
    reported = warned if mutation.get("warns") else refused
    expected = Template(mutation["line"]).safe_substitute(TALOS=TALOS, KUBERNETES=KUBERNETES, CONTRACT=CONTRACT)
    assert tuple(line for line in reported if line not in before) == (expected,)
    assert not mutation.get("warns") or not refused
    assert mutation["line"].endswith(f" [{mutation['rule']}]")


def test_wrong_endpoint_port_is_reported_at_the_endpoint(tmp_path: Path) -> None:
    (line,) = plan_errors(tmp_path, {}, endpoint="https://192.168.1.120:8443")
    assert line.startswith("endpoint: the API server listens on port 6443, but clients connect to https://192.168")


def test_extension_without_service_config_warns(tmp_path: Path) -> None:
    def lldpd_findings(files: dict[str, str]) -> list[str]:
        refused, warned = errors_and_warnings(tmp_path, files, images__default__extensions=["siderolabs/lldpd"])
        return [line for line in (*refused, *warned) if "lldpd" in line]

    (line,) = lldpd_findings({})
    assert "siderolabs/lldpd in image default has no configuration, so the node will not finish booting" in line
    assert "add a patch with an ExtensionServiceConfig named lldpd" in line
    document = "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: lldpd\nenvironment: [A=b]\n"
    assert lldpd_findings({"all/70-x.yaml": document}) == []


@pytest.mark.parametrize(
    ("extension", "module", "hint"),
    [
        (
            "nvidia-container-toolkit-production",
            "nvidia_uvm",
            "loads nvidia, or give nodes without a GPU another image",
        ),
        ("zfs", "zfs", "loads zfs, or remove the extension"),
    ],
)
def test_extension_without_its_kernel_module_warns(extension, module, hint, tmp_path):
    def waits(files):
        extensions = [f"siderolabs/{name}" for name in (extension, "nvidia-open-gpu-kernel-modules-production")]
        refused, warned = errors_and_warnings(tmp_path, files, images__default__extensions=extensions)
        return [*refused, *(line for line in warned if "[extension-waits]" in line)]

    (line,) = waits({})
    assert f"siderolabs/{extension} in image default waits for the kernel module" in line and hint in line
    assert waits({"all/70-x.yaml": f"apiVersion: v1alpha1\nkind: KernelModuleConfig\nname: {module}\n"}) == []


def test_every_check_has_a_mutation_and_a_summary() -> None:
    tested = {mutation["rule"] for mutation in mutations()} | TESTED_ELSEWHERE
    untested, unknown = sorted(CHECKS.keys() - tested), sorted(tested - CHECKS.keys())
    assert not untested, f"add an entry for {untested} to tests/machineconfig/mutations.yaml, or to TESTED_ELSEWHERE"
    assert not unknown, f"{unknown} is no check; remove it from tests/machineconfig/mutations.yaml or TESTED_ELSEWHERE"
    for check, summary in CHECKS.items():
        assert summary.endswith(".") and ". " not in summary, f"{check} needs a one-sentence summary"


@IN_BOTH_FORMS
@pytest.mark.parametrize("name", VARIANTS)
def test_valid_stack_has_no_errors(name: str, versions: Any, tmp_path: Path) -> None:
    assert plan_errors(tmp_path, {}, **VARIANTS[name], versions=versions) == ()


@pytest.mark.parametrize("file", clusters(), ids=lambda file: file.name)
def test_example_stacks_pass_all_checks(file: Path) -> None:
    config = YAML(typ="safe", pure=True).load(file.read_text(encoding="utf-8"))["config"]
    make_plan(config["talos-stacks:cluster"], patches=PATCHES)


def test_oversized_config_is_rejected_with_largest_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("talos_stacks.machineconfig.checks.final._MAX_MESSAGE_SIZE", 50_000)
    fits = "cluster:\n  inlineManifests:\n    - {name: big, contents: '#" + "x" * 19_999 + "'}\n"
    assert plan_errors(tmp_path, {"controlplane/70-big.yaml": fits}) == ()
    (line,) = plan_errors(tmp_path, {"controlplane/70-big.yaml": fits.replace("x", "x" * 3, 20_000)})
    assert line.startswith("patches/controlplane/70-big.yaml:3 (cp1): the config is ")
    assert "mode limit of 50000; largest keys: cluster.inlineManifests (60003 bytes)" in line
    assert line.endswith("[message-size]")
    big = one_line("KubeInlineManifestConfig", f"name: big, manifest: '#{'x' * 59_999}'")
    (line,) = plan_errors(tmp_path, {"controlplane/70-big.yaml": big})
    assert "largest keys: KubeInlineManifestConfig/big:manifest (60001 bytes)" in line


CIDR = {"node/w1/70-x.yaml": "machine: {network: {interfaces: [{interface: eth1, cidr: 10.9.0.1/24}]}}\n"}
WARNING = "patches/node/w1/70-x.yaml:1 (w1): machine.network eth1: cidr is deprecated; use addresses; fix the patch"


def warned(folder: Path, files: dict[str, str], **changes: Any) -> tuple[str, ...]:
    refused, lines = errors_and_warnings(folder, files, **changes)
    assert refused == ()
    return lines


def test_talos_warning_is_reported_as_a_warning(tmp_path: Path) -> None:
    (line,) = warned(tmp_path, CIDR, versions=IN_FIELDS)
    assert line.startswith(WARNING) and line.endswith("[talos-warns]")


def test_warnings_are_reported_along_with_errors(tmp_path: Path) -> None:
    root = tmp_path / "patches"
    shutil.copytree(PATCHES, root)
    with pytest.raises(PlanError) as caught:
        make_plan(raw(versions=IN_FIELDS), patches=write(root, CIDR | {"all/70-x.yaml": "machine: {sysctl: {}}"}))
    assert len(caught.value.findings) == 1
    assert caught.value.plan and caught.value.plan.warnings[0].startswith(WARNING)


def test_warning_can_be_waived(tmp_path: Path) -> None:
    waiver = {"check": "talos-warns", "node": "w1", "reason": "older machines read it too"}
    assert warned(tmp_path, CIDR, versions=IN_FIELDS, waivers=[waiver]) == ()


COMMON_NETWORKS = {
    "a DNS server on every node": "interface: dummy0, addresses: [169.254.2.53/32]",
    "a VPN that gives its clients one address": "interface: wg0, addresses: [10.2.0.2/32], wireguard: {privateKey: "
    f"{'A' * 43}=}}",
    "an IPv6 prefix from router advertisements": (
        "interface: eth1, addresses: ['2001:db8::9/128'], routes: [{network: '::/0', gateway: '2001:db8::1'}]"
    ),
    "VLANs and routes that a patch has emptied": "interface: eth1, addresses: [10.3.0.5/24], vlans: [], routes: []",
}


@pytest.mark.parametrize("interface", COMMON_NETWORKS.values(), ids=COMMON_NETWORKS)
@IN_BOTH_FORMS
def test_common_network_setups_pass(interface: str, versions: Any, tmp_path: Path) -> None:
    text = f"machine: {{network: {{interfaces: [{{{interface}}}]}}}}\n"
    text = rewrite_patch(text, RewriteOptions(stack(versions=versions).versions.contract)).template
    file = "all/70-x.yaml" if "/32" in text else "worker/70-x.yaml"
    assert plan_errors(tmp_path, {file: text}, versions=versions) == ()


PLAINTEXT = [
    "machine: {registries: {config: {r.example.net: {auth: {username: talos, password: hunter2}}}}}\n",
    "machine: {registries: {config: {r.example.net: {auth: {identityToken: hunter2}}}}}\n",
    "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: r.example.net\nusername: a\npassword: hunter2\n",
    "machine: {network: {interfaces: [{interface: wg0, wireguard: {privateKey: hunter2}}]}}\n",
    "machine: {env: {http_proxy: 'http://talos:hunter2@proxy.example.net:3128'}}\n",
    "machine: {env: {AWS_SECRET_ACCESS_KEY: hunter2}}\n",
    "machine: {files: [{path: /var/a.toml, op: create, permissions: 0o600, content: 'password = \"hunter2\"'}]}\n",
    "machine: {logging: {destinations: [{endpoint: 'tcp://talos:hunter2@logs.example.net:5', format: json_lines}]}}\n",
    "machine: {pods: [{kind: Pod, spec: {containers: [{env: [{name: DB_PASSWORD, value: hunter2}]}]}}]}\n",
    "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_AUTHKEY=hunter2]\n",
    "apiVersion: v1alpha1\nkind: TrustedRootsConfig\nname: a\ncertificates: '-----BEGIN RSA PRIVATE KEY-----hunter2'\n",
    "machine: {env: {HEADER: 'Authorization: Bearer hunter2'}}\n",
    "machine: {env: {OPTIONS: --token=hunter2}}\n",
]
PLAINTEXT_IN_MANIFESTS = [
    "{inlineManifests: [{name: a, contents: '{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {b: hunter2}}'}]"
    "}",
    "{extraManifests: ['https://talos:hunter2@example.net/a.yaml']}",
    "{extraManifestHeaders: {Authorization: Bearer hunter2}}",
]


@pytest.mark.parametrize("text", PLAINTEXT)
def test_plaintext_secret_warns_without_its_value(text: str, tmp_path: Path) -> None:
    lines = warnings_ignoring_errors(tmp_path, {"worker/70-x.yaml": text})
    (line,) = (line for line in lines if "plaintext secret" in line)
    assert " contains a plaintext secret; this file is under version control, so use {{ secret(" in line
    assert line.endswith("[secret-in-clear]") and "hunter2" not in line


@pytest.mark.parametrize("text", PLAINTEXT_IN_MANIFESTS)
def test_plaintext_secret_in_a_manifest_warns(text: str, tmp_path: Path) -> None:
    (line,) = warned(tmp_path, {"controlplane/70-x.yaml": f"cluster: {text}\n"})
    assert " contains a plaintext secret; " in line and "hunter2" not in line


@pytest.mark.parametrize(
    "text",
    [
        PLAINTEXT[0].replace("hunter2", "{{ secret('pw') }}"),
        *(text.replace("hunter2", "{{ secret('pw') }}") for text in PLAINTEXT[4:]),
        *(f"cluster: {text}\n".replace("hunter2", "{{ secret('pw') }}") for text in PLAINTEXT_IN_MANIFESTS),
        "machine: {env: {TOKEN_FILE: /var/a, TOKEN: /var/a, TOKEN_TTL: '3600', GIT: 'ssh://git@example.net/a'}}\n",
        "cluster: {inlineManifests: [{name: a, contents: '{apiVersion: v1, kind: Secret, metadata: {name: a}}'}]}\n",
        "cluster: {inlineManifests: [{name: a, contents: '{apiVersion: v1, kind: Secret, metadata: {name: a},"
        " data: {type: aGVsbQ==}, stringData: {url: https://example.net/charts, enableOCI: on}}'}]}\n",
        "machine: {env: {USE_TOKEN: 'yes', SECOND_PASS: '0'}}\n",
        PLAINTEXT[0].replace("password: hunter2", "password: ''"),
        "cluster: {extraManifests: ['https://example.net/password'], apiServer: {extraArgs: {password: hunter2}}}\n",
        "machine: {sysctls: {net.ipv4.tcp_fastopen_key: 'a'}, nodeAnnotations: {a: password}}\n",
    ],
)
def test_secret_references_and_harmless_values_do_not_warn(text: str, tmp_path: Path) -> None:
    lines = warnings_ignoring_errors(tmp_path, {"controlplane/70-x.yaml.j2": text})
    assert not [line for line in lines if line.endswith("[secret-in-clear]")]


def test_plaintext_secret_next_to_a_reference_warns(tmp_path: Path) -> None:
    text = PLAINTEXT[0].replace("talos", "{{ secret('user') }}")
    lines = warnings_ignoring_errors(tmp_path, {"worker/70-x.yaml.j2": text})
    (line,) = (line for line in lines if "plaintext secret" in line)
    assert (
        '(w1): machine.registries.config["r.example.net"].auth.password contains a plaintext secret' in line
        and "hunter2" not in line
    )


def test_plaintext_secret_can_be_waived(tmp_path: Path) -> None:
    waiver = {"check": "secret-in-clear", "reason": "everybody knows it"}
    assert warned(tmp_path, {"worker/70-x.yaml": PLAINTEXT[0]}, waivers=[waiver]) == ()


def warnings_ignoring_errors(folder: Path, files: dict[str, str]) -> tuple[str, ...]:
    return errors_and_warnings(folder, files)[1]


def test_waiver_suppresses_a_finding(tmp_path: Path) -> None:
    waiver = {"check": "worker-label", "reason": "NodeRestriction is off"}
    assert plan_errors(tmp_path, LABEL, waivers=[waiver]) == ()
    assert plan_errors(tmp_path, LABEL, waivers=[waiver | {"node": "w1"}]) == ()


def test_waiver_for_another_node_is_reported_as_unused(tmp_path: Path) -> None:
    waiver = {"check": "worker-label", "node": "cp1", "reason": "x"}
    first, second = plan_errors(tmp_path, LABEL, waivers=[waiver])
    assert first == "waivers[0].check: worker-label matches no finding for cp1; remove the waiver"
    assert second.endswith("[worker-label]")


def test_unused_waiver_is_an_error(tmp_path: Path) -> None:
    (line,) = plan_errors(tmp_path, {}, waivers=[{"check": "list-doubles", "reason": "x"}])
    assert line == "waivers[0].check: list-doubles matches no finding; remove the waiver"


def test_waiver_for_unknown_check_suggests_an_id(tmp_path: Path) -> None:
    (line,) = plan_errors(tmp_path, {}, waivers=[{"check": "list-double", "reason": "x"}])
    assert line == 'waivers[0].check: list-double is not a known check id; did you mean "list-doubles"?'


def test_template_errors_cannot_be_waived(tmp_path: Path) -> None:
    files = {"worker/70-x.yaml.j2": "machine: {env: {A: '{{ node.nothing }}'}}\n"}
    (line,) = plan_errors(tmp_path, files, waivers=[{"check": "list-doubles", "reason": "x"}])
    assert line.startswith("patches/worker/70-x.yaml.j2:1 (w1): node has no nothing")


def test_patch_and_final_config_errors_are_reported_together(tmp_path: Path) -> None:
    files = {
        "worker/70-x.yaml": one_line("KubeExternalManifestConfig", "name: a, url: 'https://example.net/a'"),
        "controlplane/70-y.yaml": one_line("KubeNodeConfig", "labels: {a/b/c: d}"),
        "controlplane/71-z.yaml": one_line("EtcdMemberConfig", "listenSubnets: [192.168.1.0/24]"),
    }
    rules = [line.rpartition("[")[2] for line in plan_errors(tmp_path, files)]
    assert rules == ["control-plane-only]", "talos-refuses]", "etcd-subnets]"]


def test_render_error_on_one_node_hides_no_other_errors(tmp_path: Path) -> None:
    files = {
        "node/cp1/70-x.yaml.j2": "machine: {env: {A: '{{ node.nothing }}'}}\n",
        "node/w1/70-x.yaml": LABEL["worker/70-x.yaml"],
        "all/notes.txt": "",
        "workers/70-x.yaml": "",
    }
    errors = plan_errors(tmp_path, files)
    assert [line.partition(" ")[0] for line in errors] == [
        "patches/workers:",
        "patches/all/notes.txt:",
        "patches/node/cp1/70-x.yaml.j2:1",
        "patches/node/w1/70-x.yaml:3",
    ]


def test_stray_file_hides_no_other_errors(tmp_path: Path) -> None:
    first, second = plan_errors(tmp_path, {**LABEL, "all/notes.txt": ""})
    assert "notes.txt is not a valid patch name" in first and second.endswith("[worker-label]")


@pytest.mark.parametrize("value", ['{{ secret("pw") }}', "{{ secret('pw') }}", "{% for a in b %}"])
def test_template_in_plain_file_is_reported_first(value: str, tmp_path: Path) -> None:
    text = f"machine:\n  sysctls:\n    kernel.x: {value}\n"
    first = plan_errors(tmp_path, {"all/70-x.yaml": text})[0]
    assert first.startswith("patches/all/70-x.yaml:3 (cp1, w1): contains template syntax")


def test_other_template_languages_are_not_mistaken_for_jinja(tmp_path: Path) -> None:
    text = "machine: {env: {A: '{{ .Values.node.name }} {{ nodename }} {{ secrets }}'}}\n"
    assert plan_errors(tmp_path, {"all/70-x.yaml": text}) == ()


def test_unresolved_secret_of_any_type_causes_no_finding(tmp_path: Path) -> None:
    files = {
        "worker/70-x.yaml.j2": (
            "machine:\n"
            "  network:\n"
            "    nameservers: [{{ secret('server') | flow }}]\n"
            "    interfaces:\n"
            "      - interface: wg0\n"
            "        mtu: {{ secret('mtu') }}\n"
            "  registries:\n"
            "    config:\n"
            "      r.example.net: {tls: {ca: {{ secret('ca') | flow }}}}\n"
        )
    }
    assert plan_errors(tmp_path, files, versions=IN_FIELDS) == ()
    text = document("LinkConfig", "name: eth1\nmtu: {{ secret('mtu') }}")
    text += document("ResolverConfig", "nameservers: [{address: {{ secret('server') | flow }}}]")
    text += document("RegistryTLSConfig", "name: r.example.net\nca: {{ secret('ca') | flow }}")
    assert plan_errors(tmp_path, {"worker/70-x.yaml.j2": text}) == ()


def test_patch_may_repeat_a_managed_value_in_another_spelling(tmp_path: Path) -> None:
    files = {
        "node/cp1/70-x.yaml": (
            "machine: {type: controlplane}\n"
            "cluster:\n"
            "  clusterName: homelab\n"
            "  controlPlane: {endpoint: 'https://192.168.1.120:6443/'}\n"
            "  network: {podSubnets: [10.244.0.0/16], cni: {name: custom, urls: [https://example.net/a.yaml]}}\n"
            "  apiServer: {image: 'registry.example.net/kube-apiserver:v1.36.2'}\n"
        )
    }
    assert plan_errors(tmp_path, files, versions=CONTRACT_1_13) == ()
    text = document("KubeClusterConfig", "clusterName: homelab\nendpoint: 'https://192.168.1.120:6443/'")
    text += document("KubeAPIServerConfig", f"image: registry.example.net/kube-apiserver:{KUBERNETES}")
    assert plan_errors(tmp_path, {"node/cp1/70-x.yaml": text}) == ()


def test_override_corrected_by_a_later_patch_is_allowed(tmp_path: Path) -> None:
    files = {"all/29-x.yaml": one_line("KubeNetworkConfig", "dnsDomain: example.net")}
    assert plan_errors(tmp_path, files) == ()


def test_waived_override_is_still_validated_by_talos(tmp_path: Path) -> None:
    files = {"worker/70-x.yaml": one_line("KubeletConfig", "image: 'ghcr.io/siderolabs/kubelet:v1.20.0'")}
    waiver = {"check": "topology-owned", "reason": "x"}
    (line,) = plan_errors(tmp_path, files, waivers=[waiver])
    assert " supports Kubernetes " in line and ", not 1.20;" in line and line.endswith("[talos-refuses]")


def test_password_in_an_overriding_url_is_hidden(tmp_path: Path) -> None:
    proxy = {"http": "http://proxy.example.net:3128"}
    files = {
        "worker/70-x.yaml": one_line(
            "EnvironmentConfig", "variables: {http_proxy: 'http://user:hunter2@p.example.net:3128'}"
        )
    }
    (line,) = plan_errors(tmp_path, files, network__proxy=proxy)
    assert "http_proxy is a different value, but the stack file specifies http://proxy.example.net:3128;" in line
    assert "hunter2" not in line


@pytest.mark.parametrize("value", ["hunter2", "{a: hunter2}", "[hunter2]", "{$patch: delete}"])
@pytest.mark.parametrize("place", SECRETS, ids=".".join)
def test_machine_secret_is_rejected_without_its_value(place: tuple[str, ...], value: str, tmp_path: Path) -> None:
    text = "".join(f"{'  ' * depth}{key}:\n" for depth, key in enumerate(place)).rstrip() + f" {value}\n"
    errors = "\n".join(plan_errors(tmp_path, {"controlplane/70-x.yaml": text}))
    assert f"{'.'.join(place)} is a machine secret" in errors
    assert "hunter2" not in errors


@pytest.mark.parametrize(
    "operation",
    [
        "{op: replace, path: /cluster/secret, value: hunter2}",
        "{op: add, path: /cluster, value: {secret: hunter2}}",
        "{op: remove, path: /cluster/secret}",
        "{op: move, from: /cluster/secret, path: /cluster/x}",
    ],
)
def test_machine_secret_in_json_patch_is_rejected_without_its_value(operation: str, tmp_path: Path) -> None:
    errors = "\n".join(plan_errors(tmp_path, {"all/70-x.yaml": f"- {operation}\n"}, versions=OLD))
    assert "patches/all/70-x.yaml:1 (cp1, w1): cluster.secret is a machine secret" in errors
    assert "hunter2" not in errors


def test_unrelated_json_patch_is_not_a_machine_secret(tmp_path: Path) -> None:
    text = (
        "- {op: add, path: /machine/sysctls, value: {token: a}}\n- {op: test, path: /cluster/clusterName, value: x}\n"
    )
    assert "machine secret" not in "\n".join(plan_errors(tmp_path, {"all/70-x.yaml": text}, versions=OLD))


def test_patch_may_add_accepted_cas(tmp_path: Path) -> None:
    text = "machine: {acceptedCAs: [{crt: aHVudGVyMg==}]}\ncluster: {acceptedCAs: [{crt: aHVudGVyMg==}]}\n"
    assert plan_errors(tmp_path, {"all/70-x.yaml": text}, versions=IN_FIELDS) == ()
    text = one_line("KubeAPIServerCAConfig", f"acceptedCAs: [{json.dumps(placeholder_bundle().os.crt)}]")
    assert plan_errors(tmp_path, {"all/70-x.yaml": text}) == ()


def test_plaintext_warning_names_the_secret_object(tmp_path: Path) -> None:
    (line,) = warned(tmp_path, {"controlplane/70-x.yaml": f"cluster: {PLAINTEXT_IN_MANIFESTS[0]}\n"})
    assert ": Secret a contains a plaintext secret; " in line
