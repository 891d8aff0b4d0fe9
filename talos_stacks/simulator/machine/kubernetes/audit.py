"""The audit policy of the real API server, and where its log is."""

from pathlib import Path

from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.settings import Settings

LOG_ON_TALOS = "/var/log/audit/kube/kube-apiserver.log"
_DEFAULT_RULES = [{"level": "Metadata"}]


def custom_policy(settings: Settings) -> Document:
    """Return the configured audit policy. Empty for Talos's default one, which the lab omits to save CPU."""
    policy = section(settings.component("apiServer").get("auditPolicy"))
    return {} if policy.get("rules") == _DEFAULT_RULES else policy


def log_file(directory: Path) -> Path:
    """Return the audit log in a machine's directory."""
    return directory / "kube-apiserver.audit"
