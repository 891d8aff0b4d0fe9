"""The config that a node gets before it boots an image with new extensions."""

from components.rollout.extension_config import with_extensions
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets, parse_configuration

SECRETS = generate_secrets("v1.6")
ZFS = "machine: {kernel: {modules: [{name: zfs}]}}"


def service(name: str, value: str) -> str:
    return f"{{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: {name}, environment: [A={value}]}}"


def config(*patches: str) -> str:
    return generate_configuration(GenerateArgs("demo", "https://192.0.2.1:6443", "worker", SECRETS, patches=patches))


def extend(current: str, desired: str, applied: str) -> str:
    return with_extensions(*map(parse_configuration, (current, desired, applied))).text


def test_only_new_extension_services_and_modules_are_added() -> None:
    before = config(service("lldpd", "old"))
    desired = config(service("lldpd", "new"), service("tailscale", "key"), ZFS, "machine: {env: {WHO: me}}")
    extended = extend(before, desired, before)
    assert extended == config(service("lldpd", "old"), service("tailscale", "key"), ZFS)
    assert extend(extended, desired, before) == extended


def test_extension_config_of_an_earlier_attempt_is_replaced() -> None:
    desired = config(service("tailscale", "right"))
    assert extend(config(service("tailscale", "wrong")), desired, config()) == desired
