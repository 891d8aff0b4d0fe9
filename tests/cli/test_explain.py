import json
from pathlib import Path

import pytest

from tests.cli.support import Run
from tests.examples import lab_stack_file
from tests.machineconfig.queries import document
from tests.versions import CONTRACT, CONTRACT_1_13, KUBERNETES

pytestmark = pytest.mark.slow

KUBEPRISM = "patches/all/31-kubeprism.yaml.j2"


def test_value_shows_what_it_overrode(run: Run, checkout: Path) -> None:
    (checkout / "patches/worker/70-own.yaml").write_text(document("KubePrismConfig", "port: 7446"))
    code, out, _ = run("explain", "lab-worker-01", "machine.features.kubePrism.port")
    assert code == 0
    assert out.splitlines() == [
        "KubePrismConfig:port = 7446",
        "  set by patches/worker/70-own.yaml:4",
        f"  overrides 7445 from {KUBEPRISM}:11",
        f"  overrides 7445 from Talos defaults for worker, contract {CONTRACT}",
    ]


def test_list_shows_the_origin_of_each_item(run: Run, checkout: Path) -> None:
    (checkout / "patches/worker/70-own.yaml").write_text("machine:\n  certSANs: [own.example]\n")
    code, out, _ = run("explain", "lab-worker-01", "machine.certSANs")
    assert code == 0
    assert out.splitlines() == [
        "machine.certSANs[0] = 127.0.10.21",
        "  set by patches/all/60-certificates.yaml.j2:3",
        "machine.certSANs[1] = own.example",
        "  set by patches/worker/70-own.yaml:2",
    ]


def test_path_can_name_a_document_kind(run: Run, checkout: Path) -> None:
    code, out, _ = run("explain", "lab-worker-01", "HostnameConfig:hostname", "--output", "json")
    assert code == 0
    (entry,) = json.loads(out)["entries"]
    assert entry["value"] == "lab-worker-01"
    assert entry["steps"][-1]["file"] == "patches/all/10-hostname.yaml.j2" and entry["steps"][-1]["line"] == 6


def test_deleted_value_is_explained(run: Run, checkout: Path) -> None:
    text = document("ResolverConfig", "hostDNS: {$patch: delete}")
    (checkout / "patches/worker/70-own.yaml").write_text(text)
    code, out, _ = run("explain", "lab-worker-01", "machine.features.hostDNS.enabled")
    assert code == 0
    assert out.splitlines() == [
        "ResolverConfig:hostDNS.enabled: deleted",
        "  deleted by patches/worker/70-own.yaml:4",
        f"  it was true from Talos defaults for worker, contract {CONTRACT}",
    ]


def test_deleted_key_is_found_with_or_without_brackets(run: Run, checkout: Path) -> None:
    (checkout / "patches/worker/70-own.yaml").write_text("machine:\n  sysctls:\n    vm.a: '1'\n    vm.b: '1'\n")
    (checkout / "patches/worker/71-own.yaml").write_text("machine:\n  sysctls:\n    vm.a:\n      $patch: delete\n")
    for path in ("machine.sysctls.vm.a", 'machine.sysctls["vm.a"]', "machine.sysctls[vm.a]"):
        code, out, _ = run("explain", "lab-worker-01", path)
        assert code == 0
        assert out.splitlines() == [
            'machine.sysctls["vm.a"]: deleted',
            "  deleted by patches/worker/71-own.yaml:4",
            '  it was "1" from patches/worker/70-own.yaml:3',
        ]
    _, out, _ = run("explain", "lab-worker-01", "machine.sysctls")
    assert [line for line in out.splitlines() if not line.startswith(" ")] == [
        'machine.sysctls["vm.b"] = "1"',
        'machine.sysctls["vm.a"]: deleted',
    ]


def test_secrets_are_shown_as_placeholders(run: Run, checkout: Path) -> None:
    patch = 'machine:\n  sysctls:\n    vm.own: {{ secret("own") | flow }}\n'
    (checkout / "patches/worker/70-own.yaml.j2").write_text(patch)
    _, out, _ = run("explain", "lab-worker-01", "machine.token")
    assert out.startswith("machine.token = <trustdinfo.token>\n")
    _, out, _ = run("explain", "lab-worker-01", "machine.sysctls.vm.own", "--output", "json")
    assert [step["value"] for step in json.loads(out)["entries"][0]["steps"]] == ["<secret own>"]


def test_unknown_path_suggests_similar_ones(run: Run, checkout: Path) -> None:
    code, out, err = run("explain", "lab-worker-01", "machine.instal.image")
    assert (code, out) == (1, "")
    assert "similar paths: machine.install.image" in err and err.count("\n") == 1


def test_trailing_dot_is_ignored(run: Run, checkout: Path) -> None:
    assert run("explain", "lab-worker-01", "machine.install.") == run("explain", "lab-worker-01", "machine.install")


def test_unknown_node_suggests_similar_ones(run: Run, checkout: Path) -> None:
    code, _, err = run("explain", "lab-worker-1", "machine.type")
    assert code == 1 and "lab-worker-01" in err


def test_all_stack_errors_are_reported(run: Run, checkout: Path) -> None:
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(file.read_text().replace(f"kubernetes: {KUBERNETES}", "kubernetes: v1.99.0\n      colour: blue"))
    code, _, err = run("explain", "lab-worker-01", "machine.type")
    assert code == 1
    assert err.startswith("error: Pulumi.lab.yaml: 2 errors\n") and "v1.99.0" in err and "colour" in err


def test_plaintext_passwords_in_patches_are_hidden(run: Run, checkout: Path) -> None:
    (checkout / "patches/worker/70-own.yaml").write_text(
        "machine:\n"
        "  registries: {config: {r.example: {auth: {username: jane, password: hunter2}}}}\n"
        "  sysctls: {vm.a: '1'}\n"
        + document("KubeletConfig", "extraArgs: {provider-id: 'token=hunter2'}")
        + document("RegistryAuthConfig", "name: s.example\nusername: jane\npassword: hunter2")
    )
    (checkout / "patches/worker/71-own.yaml").write_text(
        "machine:\n  registries: {config: {r.example: {auth: {password: hunter3}}}}\n"
    )
    for output in ("text", "json"):
        code, out, err = run("explain", "lab-worker-01", "machine", "--output", output)
        assert code == 0, err
        assert "hunter" not in out and "jane" not in out
        assert "vm.a" in out and "(hidden)" in out
    _, out, _ = run("explain", "lab-worker-01", "machine.registries.config[r.example].auth.password")
    assert out.splitlines() == [
        'machine.registries.config["r.example"].auth.password = (hidden)',
        "  set by patches/worker/71-own.yaml:2",
        "  overrides (hidden) from patches/worker/70-own.yaml:2",
    ]


def test_generated_values_point_to_the_stack_file_line(run: Run, checkout: Path) -> None:
    lines = (checkout / "Pulumi.lab.yaml").read_text().splitlines()

    def line(text: str) -> int:
        return next(number for number, line in enumerate(lines, 1) if text in line)

    for path, expected in {
        "cluster.clusterName": line("name: lab"),
        "cluster.controlPlane.endpoint": line("vip:"),
        "machine.type": line("lab-controlplane-02"),
        "machine.kubelet.image": line("kubernetes:"),
        "cluster.apiServer.image": line("kubernetes:"),
    }.items():
        code, out, _ = run("explain", "lab-controlplane-02", path)
        assert code == 0 and out.splitlines()[1] == f"  set by Pulumi.lab.yaml:{expected}", path
    _, out, _ = run("explain", "lab-controlplane-02", "cluster.clusterName", "--output", "json")
    (step,) = json.loads(out)["entries"][0]["steps"]
    assert (step["file"], step["line"]) == ("Pulumi.lab.yaml", line("name: lab"))


def explained(run, path, node="lab-controlplane-01"):
    code, out, err = run("explain", node, path)
    assert code == 0, err
    return [line for line in out.splitlines() if not line.startswith(" ")]


def test_header_with_a_credential_is_hidden_and_a_secret_name_is_suggested_as_its_marker(run, checkout):
    patch = document("KubeExternalManifestConfig", "name: a\nurl: https://a.example\nheaders: {Authorization: hunter2}")
    patch += document("KernelModuleConfig", 'name: {{ secret("own") | flow }}')
    (checkout / "patches/controlplane/70-own.yaml.j2").write_text(patch)
    assert explained(run, "cluster.extraManifestHeaders") == [
        "KubeExternalManifestConfig/a:headers.Authorization = (hidden)"
    ]
    assert "KernelModuleConfig/<secret own>" in run("explain", "lab-controlplane-01", "KernelModuleConfig")[2]


def test_field_is_followed_to_its_documents(run, checkout):
    patch = "machine: {sysctls: {vm.a: '1'}}\n" + document("SysctlConfig", "params: {vm.b: '2'}")
    patch += document("KubeExternalManifestConfig", "name: a\nurl: https://example.net/a.yaml")
    (checkout / "patches/controlplane/70-own.yaml").write_text(patch)
    assert explained(run, "cluster.clusterName") == ["KubeClusterConfig:clusterName = lab"]
    assert explained(run, "machine.sysctls") == ['machine.sysctls["vm.a"] = "1"', 'SysctlConfig:params["vm.b"] = "2"']
    assert explained(run, "cluster.extraManifests[0]") == [
        "KubeExternalManifestConfig/a:url = https://example.net/a.yaml"
    ]
    assert explained(run, "cluster.ca.key") == ["KubeAPIServerCAConfig:issuingCA.key = <certs.k8s.key>"]
    assert explained(run, "cluster.ca.crt", "lab-worker-01") == [
        "KubeAPIServerCAConfig:acceptedCAs[0] = <certs.k8s.crt>"
    ]


def test_key_of_a_document_is_followed_to_its_field_under_an_older_contract(run, checkout):
    (checkout / "Pulumi.lab.yaml").write_text(lab_stack_file(CONTRACT_1_13))
    assert explained(run, "KubeNetworkConfig:podSubnets[0]") == ["cluster.network.podSubnets[0] = 10.244.0.0/16"]


def test_file_permissions_are_shown_in_octal(run: Run, checkout: Path) -> None:
    (checkout / "patches/worker/70-own.yaml").write_text(
        "machine: {files: [{path: /var/x, op: create, permissions: 0o600, content: a}]}\n"
    )
    _, out, _ = run("explain", "lab-worker-01", "machine.files[0].permissions")
    assert out.startswith("machine.files[0].permissions = 0o600\n")


@pytest.mark.parametrize("secret", ["true", "false"])
def test_contents_of_a_secret_data_volume_are_hidden(secret: str, run: Run, checkout: Path) -> None:
    patch = document("InlineDataVolumeConfig", f"name: a\nsecret: {secret}\nfiles: {{a: {{contents: north}}}}")
    (checkout / "patches/worker/70-own.yaml").write_text(patch)
    code, out, _ = run("explain", "lab-worker-01", "InlineDataVolumeConfig/a:files")
    assert (code, "north" in out) == (0, secret == "false")
