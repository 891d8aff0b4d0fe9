"""Send requests to the Kubernetes API through kubectl, which knows every kind of kubeconfig and credential plugin."""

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
from pathlib import Path
from typing import Any

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import CliError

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
        """Read an object."""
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
                result = subprocess.run(command, stdout=subprocess.PIPE, stderr=stderr, check=False)  # noqa: S603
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
