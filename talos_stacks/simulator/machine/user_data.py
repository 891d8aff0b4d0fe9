"""The config that Talos loads from a Scaleway Instance's user data when its disk has none.

Source: loadFromPlatform in controllers/config/acquire.go, and Configuration in platform/scaleway/scaleway.go and
platform/nocloud/nocloud.go, in Talos v1.10.0 to v1.14.0-rc.1.
"""

from talos_stacks.simulator.machine.configuration import ConfigRejectedError, validate_config
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.settings import Settings


def load_user_data(hardware: Hardware, version: str) -> Settings:
    """Return the partial config, which may be empty. Raises ConfigRejectedError if Talos would retry forever."""
    text = hardware.user_data
    if text is None or (hardware.platform == "scaleway" and not text):
        return Settings(())
    if hardware.platform == "nocloud" and text.partition("\n")[0].strip() == "#cloud-config":
        return Settings(())
    settings, _ = validate_config(text, version, "cloud")
    if not settings.documents:
        raise ConfigRejectedError("config not found")
    if settings.complete:
        raise ConfigRejectedError("the lab does not simulate a complete config in user data")
    return settings
