"""`talos-stacks login` with the real kubectl and a credential plugin, against a fake Kubernetes API."""

import base64
import json
import os
import pty
import socket
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.machinery import client_certificate, generate_secrets, talosconfig
from tests.cli.support import Run
from tests.clients.talos.machines import server_context
from tests.clients.talos.pki import Authority
from tests.compatibility.pins import assert_pinned_keys
from tests.docs.outputs import assert_documented
from tests.serving import serve_in_thread
from tools.programs import find_program

KUBECTL = find_program("kubectl")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not KUBECTL, reason="kubectl is not on PATH")]
AUTHORITY, TALOS_CA = Authority(), generate_secrets("v1.6").os
OBJECTS = "/api/v1/namespaces/talos-access"
GET_SECRETS = {"verbs": ["get"], "apiGroups": [""], "resources": ["secrets"]}
RULES: dict[str, list[dict[str, list[str]]]] = {
    "olga": [GET_SECRETS | {"resourceNames": [name]} for name in ("reader", "operator")],
    "rita": [GET_SECRETS | {"resourceNames": ["reader"]}],
    "root": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
    "nora": [GET_SECRETS | {"resources": ["pods"]}],
}
"""The RBAC rules of each user, whose token is the name."""
CREDENTIAL = '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "%s"}}'


def secret(role: str, age: timedelta = timedelta()) -> dict[str, Any]:
    """Return a Secret as generateTalosconfig in Talos's crd_controller.go fills it."""
    pair = client_certificate(TALOS_CA, role, lifetime=timedelta(hours=6), now=datetime.now(UTC) - age)
    text = talosconfig("default", TALOS_CA.crt, pair, ["talos.default"])
    return {"data": {"config": base64.b64encode(text.encode()).decode()}}


@dataclass
class Cluster:
    """The fake API's objects and the Secrets that were requested, and the user's files."""

    folder: Path
    objects: dict[str, Any]
    url: str = ""
    requested: list[str] = field(default_factory=list)

    @property
    def talosconfig(self) -> Path:
        return self.folder / ".talos" / "config"

    def sign_in(self, script: str = "", token: str = "", mode: str = "IfAvailable", **cluster: str) -> None:
        """Write the two files of $KUBECONFIG. The plugin runs ``script``, and then returns ``token``."""
        arguments = ["-c", f"{script}\nprintf '{CREDENTIAL}' {token}"]
        plugin = {"apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": arguments}
        server = {"server": self.url, "certificate-authority-data": base64.b64encode(AUTHORITY.pem).decode(), **cluster}
        users = {"oidc": {"exec": plugin | {"interactiveMode": mode}}, "rita": {"token": "rita"}, "empty": {}}
        contexts = [{"name": name, "context": {"cluster": "lab", "user": name}} for name in users]
        clusters = {"clusters": [{"name": "lab", "cluster": server}], "contexts": contexts, "current-context": "oidc"}
        (self.folder / "clusters").write_text(json.dumps(clusters))
        (self.folder / "users").write_text(
            json.dumps({"users": [{"name": name, "user": users[name]} for name in users]})
        )

    def respond(self, user: str, path: str) -> tuple[int, dict[str, Any]]:
        if "/secrets/" in path:
            self.requested.append(path.rpartition("/")[2])
        if user not in RULES:
            return 401, {"reason": "Unauthorized", "message": "Unauthorized"}
        if path.endswith("/selfsubjectrulesreviews"):
            return 201, {"status": {"resourceRules": RULES[user]}}
        if path.endswith("/selfsubjectreviews"):
            return 201, {"status": {"userInfo": {"username": user, "groups": ["sso:sales", "system:authenticated"]}}}
        return (200, self.objects[path]) if path in self.objects else (404, {"reason": "NotFound", "message": "none"})


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """Serve the API, in an empty folder that is also the home directory."""
    data = {"name": "lab", "endpoints": "fd00::1", "nodes": "fd00::1 fd00::2", "roles": "os:operator os:reader"}
    secrets = {f"{OBJECTS}/secrets/{name}": secret(f"os:{name}") for name in ("operator", "reader")}
    fake = Cluster(tmp_path, {f"{OBJECTS}/configmaps/cluster": {"data": data}, **secrets})

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            code, body = fake.respond(self.headers.get("Authorization", "").removeprefix("Bearer "), self.path)
            status = {"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code} if code >= 400 else {}
            content = json.dumps(body | status).encode()
            self.send_response(code)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def do_POST(self) -> None:
            while size := int(self.rfile.readline(), 16):  # kubectl sends a file in chunks
                self.rfile.read(size + 2)
            self.rfile.readline()
            self.do_GET()

        def log_message(self, *_: Any) -> None:
            """Keep stderr for the command."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    context = server_context(None, AUTHORITY.server("127.0.0.1"))
    context.set_alpn_protocols(["http/1.1"])
    server.socket = context.wrap_socket(server.socket, server_side=True)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(Path(str(KUBECTL)).parent), prepend=os.pathsep)
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(str(tmp_path / name) for name in ("clusters", "users")))
    for name in ("TALOSCONFIG", "TALOS_HOME"):
        monkeypatch.delenv(name, raising=False)
    with serve_in_thread(server) as url:
        fake.url = url.replace("http:", "https:")
        fake.sign_in(token="olga")
        yield fake


def test_highest_role_is_saved_with_the_cluster_addresses(cluster: Cluster, run: Run) -> None:
    code, out, err = run("login")
    assert (code, err) == (0, "") and cluster.requested == ["operator"]
    assert_documented("login", out)
    assert out.startswith("os:operator of lab until 20") and f"as context sso@lab in {cluster.talosconfig}" in out
    issued = yaml.safe_load(base64.b64decode(cluster.objects[f"{OBJECTS}/secrets/operator"]["data"]["config"]))
    context = issued["contexts"]["default"] | {"endpoints": ["fd00::1"], "nodes": ["fd00::1", "fd00::2"]}
    assert yaml.safe_load(cluster.talosconfig.read_text()) == {"context": "sso@lab", "contexts": {"sso@lab": context}}
    files = (path for path in cluster.folder.rglob("*") if path.is_file())
    assert [path for path in files if context["key"].encode() in path.read_bytes()] == [cluster.talosconfig]


@pytest.mark.parametrize(
    ("token", "options", "role"),
    [("olga", ["--role", "os:reader"], "reader"), ("olga", ["--context", "rita"], "reader"), ("root", [], "operator")],
)
def test_role_follows_the_options_and_the_permissions(
    cluster: Cluster, run: Run, token: str, options: list[str], role: str
) -> None:
    cluster.sign_in(token=token)
    parsed = json.loads(run("login", "--output", "json", "--talosconfig", "own", *options)[1])
    assert_pinned_keys("login", parsed)
    assert (parsed["role"], cluster.requested) == (f"os:{role}", [role])
    assert Path("own").exists() and not cluster.talosconfig.exists()


def test_interactive_plugin_gets_the_terminal_and_its_prompt_is_live(cluster: Cluster) -> None:
    cluster.sign_in("[ -f cache ] || { printf 'Name: ' >&2; head -n 1 > cache; }", "$(cat cache)", "Always")
    keyboard, terminal = pty.openpty()
    command = [sys.executable, "-m", "talos_stacks.cli", "login"]
    with subprocess.Popen(command, stdin=terminal, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            assert process.stderr and process.stderr.read(6) == b"Name: "
            os.write(keyboard, b"rita\n")
            assert process.communicate()[0].startswith(b"os:reader of lab")
        finally:
            os.close(keyboard)
            os.close(terminal)


@pytest.mark.parametrize(
    ("user", "options", "message"),
    [
        ({"token": "expired"}, [], "not signed in: https://127.0.0.1:"),
        ({"script": "echo no browser >&2; exit 1"}, [], "not signed in: the credential plugin of the context oidc"),
        ({}, ["--context", "empty"], "not signed in: the context empty has no credentials"),
        ({}, ["--context", "other"], "not signed in: kubectl has no usable context"),
        ({}, ["--kubeconfig", "missing"], "missing does not exist"),
        ({"token": "nora"}, [], "nora is in no group that has a Talos role (groups: sso:sales)"),
        ({"token": "rita"}, ["--role", "os:operator"], "has os:operator (groups: sso:sales); you may have os:reader"),
        ({"token": "root"}, ["--role", "os:admin"], "gives os:admin to no group; it has os:operator and os:reader"),
        ({"token": "olga", "tls-server-name": "other"}, [], "if its CA was rotated, get the new oidcKubeconfig"),
    ],
)
def test_user_without_access_gets_the_reason_and_no_file(
    cluster: Cluster, run: Run, user: dict[str, str], options: list[str], message: str
) -> None:
    cluster.sign_in(**user)
    code, out, err = run("login", *options)
    assert (code, out, cluster.requested) == (1, "", []) and not cluster.talosconfig.exists()
    assert message in err.splitlines()[-1]


@pytest.mark.parametrize("key", ["server", "proxy-url"])
def test_unreachable_api_points_to_the_access_command(cluster: Cluster, run: Run, key: str) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        cluster.sign_in(token="olga", **{key: f"https://127.0.0.1:{closed.getsockname()[1]}"})
        code, _, err = run("login")
    assert code == 1 and "cannot reach the Kubernetes API" in err and "`talos-stacks access --role ROLE`" in err


@pytest.mark.parametrize(
    ("path", "replacement", "message"),
    [
        ("configmaps/cluster", None, "has no single sign-on for Talos"),
        ("secrets/operator", None, "Talos has not issued the credentials of os:operator"),
        ("secrets/operator", {"data": {"config": "a2V5OiBbaHVudGVyMg=="}}, "has no valid talosconfig"),
        ("secrets/operator", secret("os:operator", timedelta(hours=7)), "Talos has not renewed them"),
    ],
)
def test_missing_or_unusable_objects_are_named_but_never_quoted(
    cluster: Cluster, run: Run, path: str, replacement: dict[str, Any] | None, message: str
) -> None:
    del cluster.objects[f"{OBJECTS}/{path}"]
    cluster.objects |= {f"{OBJECTS}/{path}": replacement} if replacement else {}
    code, _, err = run("login")
    assert code == 1 and message in err and "hunter2" not in err and not cluster.talosconfig.exists()
