"""Change a machine config and observe it on the node."""

from tests.documents import document
from tests.lifecycle.talos_upgrade.support import TalosUpgrade


def changed(upgrade: TalosUpgrade, value: str) -> str:
    """Return the node's machine config with a changed environment variable."""
    role = "worker" if upgrade.machine.name == "w1" else "controlplane"
    patch = document("EnvironmentConfig", variables={"WHO": value})
    return upgrade.lab.configuration(upgrade.machine.name, role, patch, vip=True)


def has_config(upgrade: TalosUpgrade, value: str) -> bool:
    session = upgrade.machine.session
    return session is not None and f"WHO: {value}" in str(session.text)
