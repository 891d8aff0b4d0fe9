"""One run of a lab: its folder ``.lab/<stack>/``, its settings and the environment of commands inside it."""

import hashlib
import json
import os
import re
import secrets
import shutil
import ssl
import tempfile
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, override

from talos_stacks.core.internal_variables import LAB_COPIES_VARIABLE, REHEARSAL_FOLDER
from talos_stacks.project.git_ignore import keep_out_of_git
from talos_stacks.simulator import control
from talos_stacks.simulator.settings import HOME, home

SETTINGS_FILE = "run.json"
FORMAT = 3
"""The lab format, recorded in run.json. Labs of the earliest releases have none.

Increment it when a running lab would break after an update: when the scripts in ``bin``, the control protocol or the
keys of run.json change incompatibly.
"""
STACK_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]*")
"""A valid Pulumi stack name."""
SOCKET_PATH_LIMIT = 100
"""In bytes. The kernel allows 107 on Linux and 103 on macOS."""
CA_BUNDLE_VARIABLES = ("SSL_CERT_FILE", "CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE")
"""The environment variables that name a CA bundle."""
EXCLUDED_PREFIXES = (
    *("http_proxy", "https_proxy", "all_proxy", "no_proxy"),
    *("pulumi_config_passphrase", "pulumi_option_", "pulumi_access_token"),
)
"""Lowercase prefixes of the variables that a lab does not inherit: proxies, and Pulumi settings for real stacks."""


@dataclass(frozen=True)
class Run:
    """The files of one stack's lab. ``str()`` names the lab in messages."""

    stack: str
    home: Path = field(default_factory=home)

    def __post_init__(self) -> None:
        """Reject an invalid stack name, because the folder with that name is deleted later."""
        if not STACK_NAME.fullmatch(self.stack):
            raise ValueError(f"{self.stack!r} is not a valid stack name")

    @override
    def __str__(self) -> str:
        return f"the lab for stack {self.stack}"

    @property
    def folder(self) -> Path:
        return self.home / self.stack

    @property
    def project(self) -> Path:
        """The project that Pulumi runs: the real program, with a stack file that has generated secrets."""
        return self.folder / "project"

    @property
    def base(self) -> Path:
        """The folder with a rehearsal's base revision. It is outside the lab's folder, which is created later."""
        return self.home / f".{self.stack}.base"

    @property
    def bin(self) -> Path:
        """The folder that is first on PATH inside the lab."""
        return self.folder / "bin"

    @property
    def journal(self) -> Path:
        return self.folder / "journal.jsonl"

    @property
    def log(self) -> Path:
        """The simulator's stdout and stderr."""
        return self.folder / "world.log"

    @property
    def engine_log(self) -> Path:
        """Pulumi's output during the last rehearsal."""
        return self.folder / "logs" / "pulumi.log"

    @property
    def bundle(self) -> Path:
        """The CA bundle that is trusted inside the lab."""
        return self.folder / "ca.pem"

    @property
    def hosts(self) -> Path:
        """The file that is mounted as /etc/hosts inside the lab."""
        return self.folder / "hosts"

    @property
    def passphrase(self) -> Path:
        """The file with the passphrase for the lab's Pulumi secrets."""
        return self.folder / "passphrase"

    @property
    def backend(self) -> str:
        return f"file://{self.folder / 'state'}"

    def lock(self, purpose: str) -> Path:
        """Return the path of a lock file. It is outside the lab's folder, which may be deleted while it is held."""
        return self.home / f".{self.stack}.{purpose}.lock"

    @cached_property
    def socket(self) -> Path:
        """The control socket. It moves to the temporary folder if its path would be too long."""
        path = self.folder / "control.sock"
        if len(os.fsencode(path)) <= SOCKET_PATH_LIMIT:
            return path
        digest = hashlib.sha256(os.fsencode(self.folder)).hexdigest()[:16]
        return Path(tempfile.gettempdir()) / f"talos-stacks-{os.getuid()}" / f"{digest}.sock"

    def settings(self) -> dict[str, Any]:
        """Return the contents of run.json, such as the PID and the start-up settings, or {} if there is no lab."""
        try:
            settings = json.loads((self.folder / SETTINGS_FILE).read_text(encoding="utf-8"))
        except OSError, ValueError, RecursionError:
            return {}
        return settings if isinstance(settings, dict) else {}

    def save(self, **settings: object) -> None:
        """Merge settings into run.json atomically."""
        merged = self.settings() | settings
        temporary = self.folder / f".run.{os.getpid()}"
        temporary.write_text(json.dumps(merged, indent=1), encoding="utf-8")
        temporary.replace(self.folder / SETTINGS_FILE)

    def create(self) -> None:
        """Create the lab's folder, accessible only by its owner, and generate its passphrase."""
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        keep_out_of_git(self.folder)
        for name in ("state", "home", "bin", "project", "logs"):
            (self.folder / name).mkdir(exist_ok=True)
        self.socket.parent.mkdir(exist_ok=True, mode=0o700)
        if not self.passphrase.exists():
            self.passphrase.touch(mode=0o600)
            self.passphrase.write_text(secrets.token_urlsafe(24), encoding="utf-8")

    def server_context(self) -> ssl.SSLContext:
        """Return a TLS context with the certificate that the simulator has issued for all simulated services."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.folder / "factory.pem")
        return context

    def remove(self) -> None:
        self.socket.unlink(missing_ok=True)
        shutil.rmtree(self.folder, ignore_errors=True)

    def environment(self) -> dict[str, str]:
        inherited = {
            name: value for name, value in os.environ.items() if not name.lower().startswith(EXCLUDED_PREFIXES)
        }
        if endpoint := self.settings().get("proxmox"):  # The lab has put its own URL into the stack file's copy.
            inherited["TALOS_STACKS_TRUST_PLATFORM"] = endpoint
        return inherited | {
            "PATH": os.pathsep.join([str(self.bin), inherited.get("PATH", os.defpath)]),
            "PULUMI_HOME": str(self.folder / "home"),
            "PULUMI_BACKEND_URL": self.backend,
            "PULUMI_CONFIG_PASSPHRASE_FILE": str(self.passphrase),
            "PULUMI_STACK": self.stack,
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
            **dict.fromkeys(CA_BUNDLE_VARIABLES, str(self.bundle)),
            "KUBECONFIG": str(self.folder / "kubeconfig"),
            "TALOSCONFIG": str(self.folder / "talosconfig"),
            # Keeps access granted in the lab out of the user's own audit log.
            "XDG_STATE_HOME": str(self.folder / "user-state"),
            LAB_COPIES_VARIABLE: str(self.project.resolve()),
            REHEARSAL_FOLDER: str(self.folder.resolve() / "snapshots"),
            "LAB_STACK": self.stack,
            HOME: str(self.home),
            control.SOCKET_VARIABLE: str(self.socket),
        }
