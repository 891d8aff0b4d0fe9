"""An encrypted value of any type stays secret, and the commands that have no secrets still work with it."""

import json
import re
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.engine.configs.compare import is_real_change, running_and_rendered
from talos_stacks.engine.configs.rendered_configs import prepare
from talos_stacks.engine.stack_file import read
from talos_stacks.machineconfig.diff import compare
from tests.machineconfig.stacks import write
from tests.migration.talos.clusters import NAME, ExampleCluster, OlderCluster, configurations
from tests.migration.talos.projects import encrypt, write_project

pytestmark = pytest.mark.slow

Capture = pytest.CaptureFixture[str]
LINKS = """
{{apiVersion: v1alpha1, kind: WatchdogTimerConfig, device: /dev/watchdog0, timeout: 47m}}
---
{{apiVersion: v1alpha1, kind: BondConfig, name: bond0, links: [eno1, eno2], bondMode: balance-tlb, mtu: 1437,
  hardwareAddr: "02:AB:CD:EF:12:34", addresses: [{{address: {address}/24}}],
  routes: [{{gateway: 10.1.0.1}}, {{destination: 172.30.5.0/24, gateway: 10.1.0.253}}]}}
---
{{apiVersion: v1alpha1, kind: VLANConfig, name: hush0, parent: bond0, vlanID: 3071,
  addresses: [{{address: 172.31.7.7/24}}]}}
"""
OTHERS = """
{apiVersion: v1alpha1, kind: UnattendedInstallConfig,
 provisioning: {wipe: true, diskSelector: {match: disk.serial == "S1"}}}
---
{apiVersion: v1alpha1, kind: KubeletConfig,
 config: {maxPods: 173, serializeImagePulls: false, memoryThrottlingFactor: 0.875}}
---
{apiVersion: v1alpha1, kind: StaticHostConfig, name: 172.29.1.1, hostnames: [a]}
---
{apiVersion: v1alpha1, kind: EventSinkConfig, endpoint: "172.29.1.2:3247"}
---
{apiVersion: v1alpha1, kind: NetworkRuleConfig, name: own, portSelector: {ports: [18081, 18090-18099], protocol: tcp},
 ingress: [{subnet: 172.28.0.0/16}]}
---
{apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {maxSize: 137GiB}}
"""
KEYS = (
    "timeout|bondMode|mtu|hardwareAddr|address|destination|gateway|vlanID|wipe|maxPods|serializeImagePulls"
    "|memoryThrottlingFactor|ports|subnet|maxSize|dnsDomain|podSubnets"
)
HIDDEN = re.compile(
    r"\b(47m|balance-tlb|1437|02:ab:cd|10\.1\.0\.11/24|172\.(28|30|31)\.|10\.1\.0\.253|3071|173|0\.875|180\d\d|137GiB)"
    r"|wipe: true|serializeImagePulls: false",
    re.IGNORECASE,
)


def run(capsys: Capture, *arguments: str) -> str:
    code = main(list(arguments))
    output = capsys.readouterr()
    assert code == 0, output.out + output.err
    return output.out


def import_to(project: Path, capsys: Capture, *arguments: str) -> dict[str, str]:
    result = json.loads(run(capsys, *arguments, "--stack=prod", "--output=json"))
    assert not result["waived"]
    write(project, {**result["files"], "talos-stacks.json": "{}", "Pulumi.yaml": "name: talos-stacks\nruntime: python"})
    return dict(result["files"])


def test_values_of_every_type_stay_secret_in_import_render_explain_and_diff(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    config = configurations(ExampleCluster(own=(NAME, LINKS), all=(OTHERS,)))["cp-1"]
    source, project = tmp_path / "source", tmp_path / "project"
    write(source, {"cp-1.yaml": config.replace("47m0s", "47m")})
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    encrypt({"cp-1.yaml": f"^({KEYS})$"}, source, tmp_path, monkeypatch)
    files = import_to(project, capsys, "import", "talosctl", str(source))
    assert not HIDDEN.findall("".join(files.values())) and "cluster.local" not in str(files)
    where = ("--project", str(project), "--stack=prod")
    run(capsys, "check", *where, "--without-secrets")
    run(capsys, "render", *where, "--out", str(tmp_path / "out"))
    final = (tmp_path / "out/cp-1/final.yaml").read_text()
    assert not HIDDEN.findall(final) and "192.0.2." not in final
    for key in ("mtu", "wipe", "bondMode", "maxPods", "destination"):
        assert re.search(rf"{key}: <secret \w+>\n", final)
    assert "<secret " in run(capsys, "explain", "cp-1", "BondConfig/bond0:mtu", *where)
    prepared = prepare(read("prod", project))
    live, rendered = running_and_rendered(prepared, prepared.node("cp-1"), config)
    changes = compare(live.redacted, rendered.redacted)
    assert [str(change.location) for change in changes if is_real_change(change, rendered)] == []


def test_secret_names_of_documents_do_not_depend_on_their_order(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    hosts = [f"{{apiVersion: v1alpha1, kind: StaticHostConfig, name: 172.29.1.{n}, hostnames: [a{n}]}}" for n in (2, 1)]
    # sops encrypts the name of every document, and contract v1.13 generates no other document that has one.
    main_document, *documents = configurations(OlderCluster(all=hosts))["cp-1"].split("\n---\n")
    write(tmp_path, {"source/cp-1.yaml": "\n---\n".join([main_document, *reversed(documents)])})
    write(tmp_path, {"patches/z.yaml": hosts[1], "patches/a.yaml": hosts[0]})
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    encrypt({"cp-1.yaml": "^name$"}, tmp_path / "source", tmp_path, monkeypatch)
    assert "172.29" not in str(import_to(tmp_path / "new", capsys, "import", "talosctl", str(tmp_path / "source")))


@pytest.mark.needs("talhelper")
def test_boolean_in_an_encrypted_variable_is_a_secret_where_it_is_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    patch = "machine:\n  install:\n    wipe: ${erase}\n  network:\n    disableSearchDomain: true\n"
    project = {
        "cluster": {"patches": [patch]},
        "files": {"talenv.sops.yaml": "erase: true"},
        "encrypted": {"talenv.sops.yaml": "."},
    }
    arguments = write_project("talhelper", project, tmp_path, monkeypatch).arguments
    patches = "".join(import_to(tmp_path / "new", capsys, *arguments).values())
    assert "wipe: {{ secret(" in patches and "disableSearchDomain: true" in patches
