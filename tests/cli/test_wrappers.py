"""`talos-stacks talosctl` and `kubectl`, with a fake program that reports what it gets."""

import base64
import json
import os
import shutil
import signal
import subprocess
import sys
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from cryptography import x509

from talos_stacks.cli.main import main
from talos_stacks.clients.talos import Credentials
from talos_stacks.engine import audit, stack_state
from talos_stacks.engine.cluster import running_configs
from talos_stacks.engine.processes import wait_until
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.state.deployed import AppliedConfig, InstalledTalos
from tests.cli.states import deployed_state
from tests.engine.scripts import script
from tests.topology.stacks import CLUSTER_KEY

SECRETS = generate_secrets("v1.6")
CP1, CP2, W1 = "lab-controlplane-01", "lab-controlplane-02", "lab-worker-01"
FAKE = """case "$*" in "version --client"*) echo {version}; exit;; esac
printf '%s\\n' "$@" > {folder}/arguments
env > {folder}/environment
cat "${variable}" > {folder}/config
echo printed
exit ${{FAKE_CODE:-0}}"""


@pytest.fixture
def tools(checkout, tmp_path, monkeypatch):
    """Fake programs in the versions of the stack lab. ``tools.state`` is its state."""
    folder = tmp_path / "bin"
    versions = stack_file()["versions"]
    script(folder / "talosctl", FAKE.format(version=versions["talos"], folder=folder, variable="TALOSCONFIG"))
    script(folder / "kubectl", FAKE.format(version=versions["kubernetes"], folder=folder, variable="KUBECONFIG"))
    monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")
    monkeypatch.setenv("TALOS_STACKS_DOWNLOADS", "off")
    for name in ("XDG_STATE_HOME", "XDG_CACHE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    tools = SimpleNamespace(
        folder=folder,
        state=deployed_state(SECRETS, Credentials(b"", b"", b"")),
        arguments=lambda: (folder / "arguments").read_text().splitlines(),
        environment=lambda: dict(line.partition("=")[::2] for line in (folder / "environment").read_text().split("\n")),
        config=lambda: yaml.safe_load((folder / "config").read_text()),
    )
    monkeypatch.setattr(stack_state, "read", lambda _: tools.state)
    return tools


def stack_file(**changes):
    path = Path("Pulumi.lab.yaml")
    cluster = yaml.safe_load(path.read_text())["config"][CLUSTER_KEY] | changes
    path.write_text(yaml.safe_dump({"config": {CLUSTER_KEY: cluster}}))
    return cluster


def address(name):
    return next(node["address"] for node in stack_file()["nodes"] if node["name"] == name)


def certificate(encoded):
    return x509.load_pem_x509_certificate(base64.b64decode(encoded))


@pytest.mark.parametrize(
    ("typed", "passed"),
    [
        ("-n {cp} logs etcd", "-n {CP} logs etcd"),
        ("logs etcd --nodes {cp},{w} --stack lab", "logs etcd --nodes {CP},{W}"),
        ("--stack=lab --nodes={cp} -e={w} dmesg", "--nodes={CP} -e={W} dmesg"),
        (
            "-n{cp} -e{cp} --endpoints {w},192.0.2.1:50000 dmesg",
            "-n={CP} -e={CP} --endpoints {W},192.0.2.1:50000 dmesg",
        ),
        ("logs -fn {w} kubelet -kn{cp}", "logs -fn {W} kubelet -kn={CP}"),
        ("-n 2001:db8::1 get links -ojson", "-n 2001:db8::1 get links -ojson"),
        ("pcap -ieth0 -n {w}", "pcap -ieth0 -n {W}"),
        (
            "health --control-plane-nodes {cp} --worker-nodes={w}",
            "health --control-plane-nodes {CP} --worker-nodes={W}",
        ),
        ("-- -n {w} read {w}", "-n {W} read {w}"),
        ("debug -n {w} -- ls -n --stack other", "debug -n {W} -- ls -n --stack other"),
        ("logs --help", "logs --help"),
    ],
)
def test_names_become_addresses_and_all_else_is_passed_on(typed, passed, tools, run):
    values = {"cp": CP1, "w": W1, "CP": address(CP1), "W": address(W1)}
    assert run("talosctl", *typed.format(**values).split()) == (0, "", "")
    assert tools.arguments() == passed.format(**values).split()


def test_all_unknown_names_are_reported_with_the_known_ones(tools, run):
    code, _, err = run("talosctl", "-n", f"{W1},worker1", "-e", "cp", "dmesg")
    assert code == 1 and 'no node "worker1" and "cp"' in err and f"{CP1}, {CP2}" in err
    assert not (tools.folder / "arguments").exists() and not audit.log_path().exists()


def test_talosconfig_lasts_an_hour_is_logged_and_targets_no_node_by_default(tools, run):
    assert run("talosctl", "reboot")[0] == 0
    context = tools.config()["contexts"]["lab"]
    assert "nodes" not in context and context["endpoints"][:2] == [address(CP1), address(CP2)]
    issued = certificate(context["crt"])
    issued.verify_directly_issued_by(certificate(context["ca"]))
    assert issued.subject.rfc4514_string() == "O=os:admin"
    assert timedelta(minutes=59) < issued.not_valid_after_utc - datetime.now(UTC) <= timedelta(hours=1)
    assert json.loads(audit.log_path().read_text())["serial"] == f"{issued.serial_number:x}"
    assert not Path(tools.environment()["TALOSCONFIG"]).exists()


def test_kubectl_gets_its_own_arguments_and_a_named_administrator(tools, run):
    words = ["-n", "kube-system", "exec", "pod", "--", "program", "--stack", "other", "--kubeconfig", "-h"]
    assert run("kubectl", *words[:4], "--stack", "lab", *words[4:])[0] == 0
    assert tools.arguments() == words
    config = tools.config()
    assert config["clusters"][0]["cluster"]["server"] == f"https://{stack_file()['network']['vip']}:6443"
    issued = certificate(config["users"][0]["user"]["client-certificate-data"])
    assert issued.subject.rfc4514_string() == f"CN=talos-stacks:{audit.account_name()},O=system:masters"
    assert issued.not_valid_after_utc - datetime.now(UTC) <= timedelta(hours=1)


@pytest.mark.parametrize("name", ["talosctl", "kubectl"])
def test_program_keeps_its_output_and_exit_code_and_gets_no_passphrase_or_proxy(name, tools, monkeypatch, capfd):
    monkeypatch.setenv("FAKE_CODE", "7")
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "a long passphrase")
    monkeypatch.setenv("NO_PROXY", ".example.net")
    assert main([name, "version"]) == 7
    assert capfd.readouterr() == ("printed\n", "")
    environment = tools.environment()
    assert "PULUMI_CONFIG_PASSPHRASE" not in environment
    assert {".example.net", address(CP1), stack_file()["network"]["vip"]} <= set(environment["NO_PROXY"].split(","))


@pytest.mark.parametrize(
    ("line", "message"),
    [
        (f"talosctl -n {CP1} kubeconfig", "`talos-stacks kubeconfig`"),
        ("talosctl --context mine kubeconfig", "`talos-stacks kubeconfig`"),
        ("talosctl -c one --force-context-name --help kubeconfig", "`talos-stacks kubeconfig`"),
        (f"talosctl etcd -n {CP1} snapshot -- -h", "`talos-stacks etcd snapshot`"),
        ("talosctl --context=mine cp //var/lib/kubelet/../etcd/member db", "`talos-stacks etcd snapshot`"),
        ("talosctl copy /var all", "`talos-stacks etcd snapshot`"),
        ("talosctl cp system/secrets/etcd keys", "the node's keys"),
        ("talosctl config new admin", "`talos-stacks access"),
        ("talosctl rotate-ca --dry-run=false", "`talos-stacks rotate-ca talos`"),
        ("talosctl support", "`talos-stacks support`"),
        ("talosctl config merge other", "would have no effect"),
        ("talosctl --talosconfig=other version", "--talosconfig would replace"),
        ("kubectl get nodes --kubeconfig other", "--kubeconfig would replace"),
        ("kubectl --stack --all-namespaces get pods", "requires an argument"),
    ],
)
def test_commands_that_would_use_another_config_or_store_a_secret_are_rejected(line, message, tools, run):
    code, _, err = run(*line.split())
    assert code == 1 and message in err and not (tools.folder / "arguments").exists()


@pytest.mark.parametrize(
    "line", ["etcd snapshot --help", "cp /var/lib/etcd -", "cp /var/lib/etcd-app support", "logs kubeconfig"]
)
def test_talosctl_runs_what_leaves_no_secret_in_a_file(line, tools, run):
    assert run("talosctl", *line.split())[0] == 0 and tools.arguments() == line.split()


def test_deployed_addresses_and_versions_count_and_not_those_of_a_pending_change(tools, run):
    nodes = {CP1: AppliedConfig("", "127.0.10.99", ""), "removed": AppliedConfig("", "127.0.10.98", "")}
    tools.state = replace(tools.state, nodes=nodes, member_roles={CP1: "controlplane"})
    assert run("talosctl", "-n", f"{CP1},removed", "dmesg")[0] == 0
    assert tools.arguments()[1] == "127.0.10.99,127.0.10.98"
    assert tools.config()["contexts"]["lab"]["endpoints"] == ["127.0.10.99"]
    tools.state = replace(
        tools.state,
        releases={CP1: InstalledTalos("v1.11.5", ""), "removed": InstalledTalos("v1.10.3", "")},
        kubernetes={CP1: {"kube-apiserver": "registry.k8s.io/kube-apiserver:v1.30.2"}},
    )
    assert "needs talosctl v1.11," in run("talosctl", "dmesg")[2]
    assert "needs kubectl v1.30," in run("kubectl", "version")[2]


def test_endpoints_and_maintenance_mode_use_the_public_address(tools, run):
    nodes = stack_file()["nodes"]
    stack_file(nodes=[node | {"publicAddress": f"203.0.113.{number}"} for number, node in enumerate(nodes, 1)])
    assert run("talosctl", "-e", W1, "-n", W1, "upgrade", "-i", "image")[0] == 0
    assert tools.arguments()[:4] == ["-e", "203.0.113.4", "-n", address(W1)]
    assert tools.config()["contexts"]["lab"]["endpoints"] == ["203.0.113.1", "203.0.113.2", "203.0.113.3"]
    for insecure in ("--insecure", "-i"):
        assert run("talosctl", "-n", W1, "get", "disks", insecure)[0] == 0
        assert tools.arguments()[1] == "203.0.113.4"


def test_during_a_rotation_the_certificate_is_from_the_ca_that_the_nodes_use(tools, run, monkeypatch):
    old = generate_secrets("v1.6")
    cas = {"machine": old.os, "cluster": old.k8s}
    config = {key: {"ca": {"crt": encode_pem(ca.crt), "key": encode_pem(ca.key)}} for key, ca in cas.items()}
    text = yaml.safe_dump({"version": "v1alpha1", **config})

    def fetch(nodes, _):
        return [
            running_configs.RunningConfig(nodes[0], error="it is off"),
            running_configs.RunningConfig(nodes[1], text),
        ]

    monkeypatch.setattr(running_configs, "fetch_configs", fetch)
    rotations = {"talos": 1, "kubernetes": 1}
    tools.state = replace(tools.state, started_rotations=rotations, rotated_talos_cas=(old.os, SECRETS.os))
    assert run("talosctl", "dmesg")[0] == 0
    context = tools.config()["contexts"]["lab"]
    certificate(context["crt"]).verify_directly_issued_by(certificate(encode_pem(old.os.crt)))
    assert len(x509.load_pem_x509_certificates(base64.b64decode(context["ca"]))) == 2
    assert run("kubectl", "get", "nodes")[0] == 0
    issued = certificate(tools.config()["users"][0]["user"]["client-certificate-data"])
    issued.verify_directly_issued_by(certificate(encode_pem(old.k8s.crt)))


def test_copy_of_a_stack_gets_no_credential_for_the_original(tools, run):
    tools.state = replace(tools.state, has_imported_secrets=True)
    for name in ("talosctl", "kubectl"):
        assert "could only reach another stack's machines" in run(name, "version")[2]


HOLDER = """
import sys
from talos_stacks.core import transient_file
with getattr(transient_file, sys.argv[1])("the key") as path:
    print(path, flush=True)
    sys.stdin.read()
"""


@pytest.mark.parametrize("kind", ["transient_file", "_watched_file"])
def test_credential_is_gone_after_sigkill_of_the_whole_group(kind, tmp_path):
    environment, pipe = os.environ | {"TMPDIR": str(tmp_path)}, subprocess.PIPE
    command = [sys.executable, "-c", HOLDER, kind]
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, env=environment, text=True, process_group=0) as holder:
        path = Path(holder.stdout.readline().strip())
        assert path.read_text() == path.read_text() == "the key" and path.stat().st_mode & 0o777 == 0o600
        os.killpg(holder.pid, signal.SIGKILL)
    wait_until(lambda: not any(tmp_path.iterdir()))
    assert not path.exists() and not any(tmp_path.iterdir())


RUNNER = """
import sys
from talos_stacks.engine.wrappers.run import _run
sys.exit(_run(sys.argv[1], ["-c", 'trap "exit 9" INT TERM; read line; echo "got $line"; read line'], {}))
"""


@pytest.mark.parametrize("send", [os.killpg, os.kill], ids=["Ctrl-C", "kill"])
def test_program_reads_stdin_and_decides_the_exit_code_after_a_signal(send):
    pipe, command = subprocess.PIPE, [sys.executable, "-c", RUNNER, shutil.which("sh")]
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, process_group=0) as runner:
        runner.stdin.write("input\n")
        runner.stdin.flush()
        assert runner.stdout.readline() == "got input\n"
        send(runner.pid, signal.SIGINT if send is os.killpg else signal.SIGTERM)
        assert runner.wait(30) == 9
