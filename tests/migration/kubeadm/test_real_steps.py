"""Follow the steps of two rejections with the real kubeadm, kube-apiserver and etcd."""

import json
import os
import socket
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import httpx
import pytest
import yaml

from talos_stacks.machinery.pem import convert_key
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.migration.kubeadm.pki import import_pki
from talos_stacks.migration.secrets_source import pki_files
from talos_stacks.simulator.kubeadm import control_plane
from talos_stacks.simulator.machine.pki import CertificateAuthority, client_context
from talos_stacks.simulator.tools import ETCD
from talos_stacks.simulator.tools.kubernetes import ensure_programs
from tests.migration.kubeadm.clusters import converted
from tests.migration.kubeadm.encrypted import Entries, advice, encryption_file, parse_entries, transcribed
from tests.migration.kubeadm.fake_pki import TOKEN
from tests.migration.kubeadm.kubespray import SCHEDULER_CONFIGURATION, cluster_configuration, systemd_etcd
from tests.migration.kubeadm.real import SHARED, certificates, program
from tests.simulator.machine.lab import etcd as etcd_program
from tests.waiting import eventually

pytestmark = [pytest.mark.needs("kubernetes"), pytest.mark.xdist_group("kubernetes")]
OLD = "v1.13.9"


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextmanager
def running(program: Path, flags: Mapping[str, object], log: Path) -> Iterator[None]:
    command = [str(program), *(f"--{name}={value}" for name, value in flags.items())]
    with log.open("ab") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            yield
        finally:
            process.kill()


def client_of(ca: Path, key: Path, port: int) -> httpx.Client:
    authority = CertificateAuthority(ca.read_bytes(), convert_key(key.read_text()).encode())
    context = client_context(authority.crt, authority.issue("admin", [CLIENT_AUTH], organization="system:masters"))
    context.check_hostname = False
    return httpx.Client(base_url=f"https://127.0.0.1:{port}", verify=context, timeout=30, trust_env=False)


def wait_for(client: httpx.Client, path: str) -> None:
    def is_up() -> bool:
        with suppress(httpx.TransportError):
            return client.get(path).is_success
        return False

    eventually(is_up, every=0.5, within=120, what=f"{client.base_url}{path}")


def etcd_urls(scheme: str, port: int, peer_port: int) -> dict[str, str]:
    client, peer = f"{scheme}://127.0.0.1:{port}", f"{scheme}://127.0.0.1:{peer_port}"
    return {
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
    }


class ApiServer(ExitStack):
    """An API server that restarts with each new encryption file."""

    client: httpx.Client

    def __init__(self, folder: Path, etcd_port: int) -> None:
        super().__init__()
        self._folder, self._etcd_port, self.port = folder, etcd_port, free_port()

    def restart(self, entries: Entries) -> None:
        self.close()
        pki, file = self._folder / "pki", self._folder / f"{self.port}.json"
        file.write_text(json.dumps(encryption_file(entries)))
        flags = {
            "etcd-servers": f"http://127.0.0.1:{self._etcd_port}",
            "bind-address": "127.0.0.1",
            "advertise-address": "192.0.2.1",
            "endpoint-reconciler-type": "none",
            "secure-port": self.port,
            "tls-cert-file": pki / "apiserver.crt",
            "tls-private-key-file": pki / "apiserver.key",
            "client-ca-file": pki / "ca.crt",
            "service-account-key-file": pki / "sa.pub",
            "service-account-signing-key-file": pki / "sa.key",
            "service-account-issuer": "https://kubernetes.default.svc",
            "service-cluster-ip-range": "10.96.0.0/12",
            "watch-cache": "false",  # every read decrypts
            "encryption-provider-config": file,
        }
        binary = ensure_programs(Contract(1, 34), print) / "kube-apiserver"
        self.enter_context(running(binary, flags, self._folder / f"{self.port}.log"))
        self.client = self.enter_context(client_of(pki / "ca.crt", pki / "ca.key", self.port))
        wait_for(self.client, "/readyz")


@pytest.mark.search
@pytest.mark.timeout(600)
def test_encryption_steps_keep_everything_readable_on_two_api_servers(tmp_path: Path) -> None:
    programs = ensure_programs(Contract(1, 34), print)
    if not (programs / "kubectl").exists():
        pytest.skip("kubectl is not installed")
    pki, port = certificates(SHARED, tmp_path), free_port()
    entries = parse_entries("[secrets: secretbox main] [*.*: aescbc old]")
    flags = {**etcd_urls("http", port, free_port()), "data-dir": tmp_path / "etcd", "unsafe-no-fsync": "true"}
    flags["initial-cluster"] = f"default={flags['listen-peer-urls']}"
    with running(etcd_program(), flags, tmp_path / "etcd.log"), ExitStack() as stack:
        servers = [stack.enter_context(ApiServer(tmp_path, port)) for _ in range(2)]

        def assert_readable() -> None:
            """Write through each server, then list everything that was ever written through both."""
            for path in ("/api/v1/namespaces/default/secrets", "/api/v1/namespaces/default/configmaps"):
                for server in servers:
                    server.client.post(path, json={"metadata": {"generateName": "a-"}}).raise_for_status()
                for server in servers:
                    server.client.get(path).raise_for_status()

        for server in servers:
            server.restart(entries)
        assert_readable()
        user = {"client-certificate": f"{pki}/admin.crt", "client-key": f"{pki}/admin.key"}
        authority = CertificateAuthority((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
        pair = authority.issue("admin", [CLIENT_AUTH], organization="system:masters")
        (pki / "admin.crt").write_bytes(pair.crt)
        (pki / "admin.key").write_bytes(pair.key)
        cluster = {
            "server": f"https://127.0.0.1:{servers[0].port}",
            "certificate-authority": f"{pki}/ca.crt",
            "tls-server-name": "kubernetes",
        }
        kubeconfig = {
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": user}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "current-context": "a",
        }
        (tmp_path / "kubeconfig").write_text(json.dumps(kubeconfig))
        shell = {"PATH": str(programs), "KUBECONFIG": str(tmp_path / "kubeconfig"), "HOME": str(tmp_path)}
        for step in advice(entries, OLD):
            if isinstance(step, str):
                subprocess.run(["/bin/sh", "-c", step], env=shell, check=False, capture_output=True)
                continue
            entries = step
            for server in servers:
                server.restart(entries)
                assert_readable()
        assert not transcribed(entries, OLD).unsupported
        servers[0].restart(parse_entries("[secrets: secretbox key2, identity]"))  # Talos's configuration
        assert_readable()


def test_etcd_under_systemd_becomes_a_static_pod_with_its_data(tmp_path: Path) -> None:
    """The steps are those of docs/how-to/migrate-from-kubeadm.md#etcd-under-systemd."""
    (tmp_path / "etc/kubernetes").mkdir(parents=True)
    pki = certificates(SHARED, tmp_path / "etc/kubernetes")
    for file in (*pki.glob("etcd/*"), *pki.glob("apiserver-etcd-client.*")):
        file.unlink()
    # Kubespray's script creates the CA and the members' certificates with OpenSSL.
    script = """
        openssl req -x509 -newkey rsa:2048 -nodes -keyout ca-key.pem -out ca.pem -days 36500 -subj /CN=etcd-ca
        openssl req -x509 -newkey rsa:2048 -nodes -keyout member-key.pem -out member.pem -subj /CN=etcd-member \
          -CA ca.pem -CAkey ca-key.pem -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
    """
    subprocess.run(["/bin/sh", "-ec", script], cwd=tmp_path, check=True, capture_output=True)
    port = free_port()
    urls = etcd_urls("https", port, free_port())
    service = {**urls, "name": "etcd1", "initial-cluster": f"etcd1={urls['listen-peer-urls']}"}
    for prefix in ("", "peer-"):
        files = {"cert-file": "member.pem", "key-file": "member-key.pem", "trusted-ca-file": "ca.pem"}
        service |= {f"{prefix}{flag}": str(tmp_path / name) for flag, name in files.items()}
    service["data-dir"] = str(tmp_path / "var/lib/etcd")
    client = client_of(tmp_path / "ca.pem", tmp_path / "ca-key.pem", port)
    with running(etcd_program(), service, tmp_path / "etcd.log"), client:
        wait_for(client, "/health")
        member = client.post("/v3/kv/put", json={"key": "YQ==", "value": "Yg=="}).json()["header"]["member_id"]

    configuration = cluster_configuration("lb.example.net:6443", "10.0.0.11") | {"etcd": systemd_etcd("10.0.0.11")}
    assert any("#etcd-under-systemd" in item.hint for item in converted(json.dumps(configuration)).unsupported)
    (pki / "etcd/ca.crt").write_bytes((tmp_path / "ca.pem").read_bytes())
    (pki / "etcd/ca.key").write_bytes((tmp_path / "ca-key.pem").read_bytes())
    local = {"dataDir": "/var/lib/etcd", "imageRepository": "quay.io/coreos", "imageTag": f"v{ETCD.version}"}
    configuration["etcd"] = {"local": local}
    node = {
        "apiVersion": configuration["apiVersion"],
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": "10.0.0.11"},
        "nodeRegistration": {"name": "cp-1", "criSocket": "unix:///run/containerd/containerd.sock"},
    }
    folder = tmp_path / "etc/kubernetes/manifests"
    folder.mkdir()

    def phase(name: str, certificates_dir: str) -> None:
        file = tmp_path / "kubeadm-config.yaml"
        file.write_text(yaml.safe_dump_all([node, configuration | {"certificatesDir": certificates_dir}]))
        dry_run = [] if name.startswith("certs") else ["--dry-run"]  # writes the manifests to the folder below
        command = [str(program(SHARED)), "init", "phase", *name.split(), "--config", str(file), *dry_run]
        environment = os.environ | {"KUBEADM_INIT_DRYRUN_DIR": str(folder)}
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr

    for name in ("etcd-server", "etcd-peer", "etcd-healthcheck-client", "apiserver-etcd-client"):
        phase(f"certs {name}", str(pki))
    (tmp_path / "etc/kubernetes/ssl").symlink_to("pki")
    phase("etcd local", "/etc/kubernetes/ssl")
    phase("control-plane apiserver", "/etc/kubernetes/ssl")

    pod = dict(control_plane.read(tmp_path)["etcd"].arguments(tmp_path, "127.0.0.1")) | urls
    del pod["listen-metrics-urls"]
    client = client_of(pki / "etcd/ca.crt", pki / "etcd/ca.key", port)
    with running(etcd_program(), pod, tmp_path / "etcd.log"), client:
        wait_for(client, "/health")
        answer = client.post("/v3/kv/range", json={"key": "YQ=="}).json()
    assert (answer["header"]["member_id"], answer["kvs"][0]["value"]) == (member, "Yg==")
    texts = [file.read_text() for file in folder.glob("*.yaml")]
    assert not converted(json.dumps(configuration), json.dumps(SCHEDULER_CONFIGURATION), *texts).unsupported
    assert import_pki(pki_files(pki), TOKEN).bundle.etcd.crt == (tmp_path / "ca.pem").read_text()
