"""A real OpenID provider (oidc-provider from npm) on loopback, and the sign-in that kubelogin and a browser do."""

import base64
import hashlib
import json
import os
import secrets
import ssl
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import httpx
import yaml

from talos_stacks.engine.tools.shims import write_script
from talos_stacks.simulator.machine.pki import issue_server_certificate
from tests.e2e.support.rehearsal import Rehearsal
from tests.pipelines.npm import install_locked, or_skip
from tools.programs import find_program

ISSUER, CLIENT = "https://127.0.0.1:9443", "kubernetes"
KUBECTL, TALOSCTL = find_program("kubectl"), find_program("talosctl")
_REDIRECT = "http://127.0.0.1:8000/"
_PACKAGE = Path(__file__).parent / "oidc-provider"


class Provider:
    """The provider's files. A Go program trusts its certificate if SSL_CERT_DIR is ``folder``."""

    def __init__(self, folder: Path) -> None:
        self._modules = or_skip(lambda: install_locked(_PACKAGE)).parent
        self.folder = folder
        self.ca, self._server = issue_server_certificate(folder, "127.0.0.1")

    @contextmanager
    def running(self, lab: Rehearsal, people: Mapping[str, Sequence[str]]) -> Iterator[None]:
        """Run the provider in a lab's network. ``people`` has the groups of each user name."""
        settings = json.dumps({"issuer": ISSUER, "client": CLIENT, "redirect": _REDIRECT, "people": people})
        command = ("node", str(_PACKAGE / "server.mjs"), str(self._modules), str(self._server), settings)
        with lab.spawn(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            assert "listening\n" in process.stdout, "the OpenID provider did not start"
            yield

    def sign_in(self, lab: Rehearsal, names: Sequence[str]) -> dict[str, Person]:
        """Give each user a computer, on which a script prints the provider's token in place of kubelogin."""
        kubeconfig = lab.outputs()["oidcKubeconfig"]
        plugin = yaml.safe_load(kubeconfig)["users"][0]["user"]["exec"]
        people = {}
        for name, token in lab.call(id_tokens, plugin["args"], names, str(self.ca)).items():
            home = self.folder / name
            home.mkdir()
            credential = {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "status": {"token": token}}
            (home / "credential.json").write_text(json.dumps(credential))
            write_script(home / "kubectl-oidc_login", ["sh", "-c", 'cat "$0"', str(home / "credential.json")])
            (home / "kubeconfig").write_text(kubeconfig)
            people[name] = Person(lab, home)
        return people


class Person:
    """A user's computer: a folder with a kubeconfig, the credential plugin and, after a login, a talosconfig."""

    def __init__(self, lab: Rehearsal, home: Path) -> None:
        self._lab, self._home = lab, home
        self.talosconfig = home / "talosconfig"

    def login(self, *, fails: bool = False) -> str:
        return self._run(sys.executable, "-m", "talos_stacks.cli", "login", fails=fails)

    def talosctl(self, *arguments: str, fails: bool = False) -> str:
        """Run talosctl against the first node."""
        return self._run(TALOSCTL, *arguments, "--nodes", self._lab.topology["nodes"][0]["address"], fails=fails)

    def is_denied_the_secret_of(self, role: str) -> bool:
        path = f"/api/v1/namespaces/talos-access/secrets/{role}"
        return "Forbidden" in self._run("kubectl", "get", f"--raw={path}", fails=True)

    def _run(self, *command: str, fails: bool) -> str:
        path = os.pathsep.join([str(self._home), str(Path(KUBECTL).parent), os.defpath])
        files = (f"KUBECONFIG={self._home / 'kubeconfig'}", f"TALOSCONFIG={self.talosconfig}")
        return self._lab.command("env", f"PATH={path}", f"HOME={self._home}", *files, *command, fails=fails)


async def id_tokens(arguments: list[str], names: list[str], ca: str) -> dict[str, str]:
    """Sign each user in, with the arguments that a kubeconfig has for kubelogin. Return their ID tokens."""
    flags = [argument.removeprefix("--oidc-").partition("=")[::2] for argument in arguments]
    issuer, client = dict(flags)["issuer-url"], dict(flags)["client-id"]
    scope = " ".join(["openid", *(value for flag, value in flags if flag == "extra-scope")])
    context, tokens = ssl.create_default_context(cafile=ca), {}
    for name in names:
        async with httpx.AsyncClient(base_url=issuer, verify=context, trust_env=False, timeout=60) as browser:
            tokens[name] = await _sign_in(browser, client, scope, name)
    return tokens


async def _sign_in(browser: httpx.AsyncClient, client: str, scope: str, name: str) -> str:
    """Go through the authorization code flow with PKCE, and through the provider's sign-in and consent forms."""
    endpoints = (await browser.get("/.well-known/openid-configuration")).json()
    verifier = secrets.token_urlsafe(48)
    challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()
    identity = {"client_id": client, "redirect_uri": _REDIRECT}
    query = {"response_type": "code", "scope": scope, "code_challenge": challenge, "code_challenge_method": "S256"}
    response = await browser.get(endpoints["authorization_endpoint"], params=identity | query)
    for form in ({"prompt": "login", "login": name, "password": "any"}, {"prompt": "consent"}):
        submitted = await browser.post(response.headers["location"], data=form)
        response = await browser.get(submitted.headers["location"])
    code = httpx.URL(response.headers["location"]).params["code"]
    grant = {"grant_type": "authorization_code", "code": code, "code_verifier": verifier}
    return (await browser.post(endpoints["token_endpoint"], data=identity | grant)).json()["id_token"]
