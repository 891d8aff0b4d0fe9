"""Read Talos credentials with the user's Kubernetes identity, through kubectl, and merge them into the talosconfig."""

import base64
import codecs
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import CliError
from talos_stacks.core.files import PRIVATE, replace_file
from talos_stacks.engine.user_config import hold_user_config, read_user_config
from talos_stacks.findings import join_names
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.topology.talos_access import CONFIG_MAP, NAMESPACE, TALOS_ROLES, account_name

ACCESS_HINT = (
    "without Kubernetes, someone with the Pulumi state can issue a talosconfig with `talos-stacks access --role ROLE`"
)
_KUBECONFIG_HINT = "get the stack output oidcKubeconfig, and select it with $KUBECONFIG, --kubeconfig or --context"
_STDERR_TIMEOUT = 3.0
"""Seconds to wait for the end of stderr after kubectl has exited. A browser that a plugin started can keep it open."""
_SERVER_ERROR = re.compile(r"^Error from server \((Forbidden|NotFound)\)", re.MULTILINE)
_CREDENTIAL_KEYS = frozenset(
    ("exec", "auth-provider", "token", "tokenFile", "client-certificate", "client-certificate-data", "username")
)


class RequestDeniedError(CliError):
    """The API server responded with Forbidden or NotFound."""

    def __init__(self, server: str, reason: str) -> None:
        super().__init__(f"the Kubernetes API at {server} responded with {reason}")
        self.is_not_found = reason == "NotFound"


class Kubectl:
    """kubectl with one context. Methods raise CliError.

    A credential plugin keeps the terminal for its prompts. Responses arrive through a pipe and are never shown.
    """

    def __init__(self, kubeconfig: Path | None, context: str | None) -> None:
        """Resolve the context. Without one, kubectl would guess a server, and without credentials it would prompt."""
        executable = shutil.which("kubectl")
        if executable is None:
            raise CliError("kubectl is not on PATH; install it, as `login` signs you in through it")
        if kubeconfig and not kubeconfig.exists():
            raise CliError(f"{kubeconfig} does not exist; {_KUBECONFIG_HINT}")
        self._command = [executable, *([f"--kubeconfig={kubeconfig}"] if kubeconfig else ())]
        view, _ = self._run(
            "config", "view", "--minify", "--output=json", *([f"--context={context}"] if context else ())
        )
        if not view or not view.get("clusters"):
            raise CliError(f"not signed in: kubectl has no usable context; {_KUBECONFIG_HINT}")
        self.context: str = view["contexts"][0]["name"]
        self.server: str = view["clusters"][0]["cluster"]["server"]
        self._command.append(f"--context={self.context}")
        if not any(_CREDENTIAL_KEYS.intersection(user["user"]) for user in view.get("users") or ()):
            raise CliError(f"not signed in: the context {self.context} has no credentials; {_KUBECONFIG_HINT}")

    def get(self, path: str) -> dict[str, Any]:
        return self._request("get", f"--raw={path}")

    def post(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Create an object that has no secret. It is passed in a file, because a plugin may need standard input."""
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder) / "body.json"
            file.write_text(json.dumps(body), encoding="utf-8")
            return self._request("create", f"--raw={path}", f"--filename={file}")

    def _request(self, *arguments: str) -> dict[str, Any]:
        """Set no request timeout, because kubectl would count the time that a person takes to sign in."""
        response, messages = self._run(*arguments)
        if response is not None:
            return response
        if denied := _SERVER_ERROR.search(messages):
            raise RequestDeniedError(self.server, denied[1])
        if "getting credentials:" in messages:
            raise CliError(
                f"not signed in: the credential plugin of the context {self.context} failed; see its message above"
            )
        if "You must be logged in" in messages:
            raise CliError(
                f"not signed in: {self.server} rejects the credentials of the context {self.context}; sign in again"
                " (with kubelogin, run `kubectl oidc-login clean` first)"
            )
        outdated = "if its CA was rotated, get the new oidcKubeconfig; " if "x509:" in messages else ""
        raise CliError(f"cannot reach the Kubernetes API at {self.server}; {outdated}{ACCESS_HINT}")

    def _run(self, *arguments: str) -> tuple[dict[str, Any] | None, str]:
        """Return the JSON object that kubectl printed, or None if it failed, and its messages."""
        messages: list[str] = []
        read_end, write_end = os.pipe()
        forwarder = threading.Thread(target=_forward, args=(read_end, messages), daemon=True)
        forwarder.start()
        with os.fdopen(write_end, "wb") as stderr:
            command = [*self._command, *arguments]
            with terminal_clock.paused():
                result = subprocess.run(command, stdout=subprocess.PIPE, stderr=stderr, check=False)
        forwarder.join(_STDERR_TIMEOUT)
        try:
            response = json.loads(result.stdout) if result.returncode == 0 else None
        except ValueError:
            response = None
        return response if isinstance(response, dict) else None, "".join(messages)


def _forward(descriptor: int, messages: list[str]) -> None:
    """Collect a pipe's text, and copy it to stderr as it arrives, because it may be a prompt or a sign-in URL."""
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    with os.fdopen(descriptor, "rb", buffering=0) as pipe:
        while chunk := pipe.read(4096):
            messages.append(decoder.decode(chunk))
            sys.stderr.write(messages[-1])
            sys.stderr.flush()


_OBJECTS = f"/api/v1/namespaces/{NAMESPACE}"
_STATUS_HINT = f"an administrator can see why with `kubectl describe serviceaccounts.talos.dev -n {NAMESPACE}`"


@dataclass(frozen=True)
class IssuedCredentials:
    """One role's credentials for a cluster. ``identity`` has the keys ca, crt and key of a talosconfig context."""

    cluster: str
    role: str
    endpoints: list[str]
    nodes: list[str]
    identity: Mapping[str, str] = field(repr=False)
    expires_at: datetime


def fetch_credentials(kubectl: Kubectl, wanted: str | None) -> IssuedCredentials:
    """Return the credentials of the wanted role, or else of the highest one allowed. Raises CliError.

    Only that role's Secret is requested, so the audit log shows exactly what the user got.
    """
    readable = _readable_roles(kubectl)
    if not readable:
        raise _no_role_error(kubectl, "a Talos role")
    cluster = _read_config_map(kubectl)
    offered = cluster["roles"].split()
    if wanted and wanted not in offered:
        raise CliError(f"talosAccess of {cluster['name']} gives {wanted} to no group; it has {join_names(offered)}")
    allowed = [role for role in readable if role in offered]
    if not allowed or (wanted and wanted not in allowed):
        raise _no_role_error(kubectl, wanted or "a Talos role", allowed)
    role = wanted or allowed[0]
    identity, expires_at = _read_secret(kubectl, role)
    endpoints, nodes = cluster["endpoints"].split(), cluster["nodes"].split()
    return IssuedCredentials(cluster["name"], role, endpoints, nodes, identity, expires_at)


def _readable_roles(kubectl: Kubectl) -> list[str]:
    """Return the roles whose Secrets RBAC lets the user read, from the highest to the lowest."""
    try:
        review = _review(kubectl, "authorization.k8s.io/v1", "SelfSubjectRulesReview", spec={"namespace": NAMESPACE})
    except RequestDeniedError as error:
        if error.is_not_found:
            raise CliError(f"cannot reach the Kubernetes API: {kubectl.server} is another server") from None
        # Kubernetes allows the review for every authenticated user.
        raise CliError(f"not signed in: {kubectl.server} treats the context {kubectl.context} as anonymous") from None
    rules = review.get("resourceRules") or ()
    return [role for role in TALOS_ROLES if any(_allows(rule, account_name(role)) for rule in rules)]


def _allows(rule: Mapping[str, Any], secret: str) -> bool:
    request = {"verbs": "get", "apiGroups": "", "resources": "secrets"}
    matches = all({value, "*"}.intersection(rule.get(key) or ()) for key, value in request.items())
    return matches and secret in (rule.get("resourceNames") or (secret,))


def _no_role_error(kubectl: Kubectl, role: str, allowed: list[str] | None = None) -> CliError:
    """Name the user and the groups as Kubernetes sees them, which shows a missing claim or a wrong prefix."""
    try:
        user = _review(kubectl, "authentication.k8s.io/v1", "SelfSubjectReview").get("userInfo") or {}
    except RequestDeniedError:
        user = {}
    groups = ", ".join(group for group in user.get("groups") or () if group != "system:authenticated")
    hint = (
        f"you may have {join_names(allowed, conjunction='or')}"
        if allowed
        else "ask for a group in the stack key talosAccess; a new group takes effect when you next get a token"
    )
    name = user.get("username") or f"the user of the context {kubectl.context}"
    return CliError(f"{name} is in no group that has {role} (groups: {groups or 'none'}); {hint}")


def _review(kubectl: Kubectl, api_version: str, kind: str, **fields: object) -> Mapping[str, Any]:
    body = {"apiVersion": api_version, "kind": kind, **fields}
    return kubectl.post(f"/apis/{api_version}/{kind.lower()}s", body).get("status") or {}


def _read_config_map(kubectl: Kubectl) -> Mapping[str, str]:
    try:
        data = kubectl.get(f"{_OBJECTS}/configmaps/{CONFIG_MAP}").get("data") or {}
    except RequestDeniedError as error:
        if not error.is_not_found:
            raise _no_role_error(kubectl, "a Talos role") from None
        data = {}
    if not all(data.get(key) for key in ("name", "endpoints", "nodes", "roles")):
        raise CliError(
            f"the cluster of the context {kubectl.context} has no single sign-on for Talos; choose another context,"
            " or set the stack key talosAccess and run `talos-stacks up`"
        )
    return data


def _read_secret(kubectl: Kubectl, role: str) -> tuple[dict[str, str], datetime]:
    """Return the identity in a role's Secret, and when it expires. An error never quotes the Secret."""
    name = account_name(role)
    try:
        secret = kubectl.get(f"{_OBJECTS}/secrets/{name}")
    except RequestDeniedError as error:
        if not error.is_not_found:
            raise _no_role_error(kubectl, role) from None
        raise CliError(f"Talos has not issued the credentials of {role}; {_STATUS_HINT}") from None
    try:
        config = load(base64.b64decode(secret["data"]["config"]).decode())[0]
        identity = {key: str(config["contexts"][config["context"]][key]) for key in ("ca", "crt", "key")}
        expires_at = certificate_expiry(base64.b64decode(identity["crt"]).decode())
    except ConfigError, LookupError, TypeError, ValueError:
        raise CliError(f"the Secret {NAMESPACE}/{name} has no valid talosconfig; {_STATUS_HINT}") from None
    if expires_at <= datetime.now(UTC):
        raise CliError(
            f"the credentials of {role} expired on {expires_at:%Y-%m-%d %H:%M} UTC, and Talos has not renewed them;"
            f" {_STATUS_HINT}; {ACCESS_HINT}"
        )
    return identity, expires_at


def default_path() -> Path:
    home = Path(os.environ.get("TALOS_HOME", ""))
    return Path(os.environ.get("TALOSCONFIG") or (home if home.is_absolute() else Path.home() / ".talos") / "config")


def merge_context(path: Path, name: str, values: Mapping[str, Any]) -> None:
    """Set values in a context, and make it the current one. The file is replaced atomically, with mode 0600.

    A symlink is followed. Raises CliError, and changes nothing, if the file is not a talosconfig.
    """
    with hold_user_config(path, "name a talosconfig with --talosconfig") as target:
        problem = f"{target} is not a talosconfig, and was left as it is; name another file with --talosconfig"
        config = read_user_config(target, _is_talosconfig, problem)
        keep_out_of_git(target)
        contexts = config.get("contexts") or {}
        context = {**(contexts.get(name) or {}), **values}  # keeps settings such as proxy-url
        replace_file(target, dump([{**config, "context": name, "contexts": {**contexts, name: context}}]), mode=PRIVATE)


def _is_talosconfig(document: object) -> bool:
    if not isinstance(document, dict) or not {"context", "contexts"} & document.keys() or "apiVersion" in document:
        return False
    contexts = document.get("contexts") or {}
    return isinstance(contexts, dict) and all(isinstance(context, dict | None) for context in contexts.values())
