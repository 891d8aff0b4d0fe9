"""What a machine gets before it boots an image with new extensions."""

from components.rollout.extension_config import with_extensions
from talos_stacks.machinery import GenerateArgs, generate_configuration, generate_secrets, parse_configuration

SECRETS = generate_secrets("v1.6")
ZFS = "machine: {kernel: {modules: [{name: zfs}]}}"


def service(name: str, value: str) -> str:
    return f"{{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: {name}, environment: [A={value}]}}"


def text(*patches: str) -> str:
    return generate_configuration(GenerateArgs("demo", "https://192.0.2.1:6443", "worker", SECRETS, patches=patches))


def given(has: str, wanted: str, recorded: str) -> str:
    return with_extensions(*map(parse_configuration, (has, wanted, recorded))).text


def test_new_services_and_modules_come_first_and_all_else_waits_for_its_apply() -> None:
    before = text(service("lldpd", "old"))
    wanted = text(service("lldpd", "new"), service("tailscale", "key"), ZFS, "machine: {env: {WHO: me}}")
    ready = given(before, wanted, before)
    assert ready == text(service("lldpd", "old"), service("tailscale", "key"), ZFS)
    assert given(ready, wanted, before) == ready


def test_what_an_earlier_try_gave_it_is_corrected() -> None:
    wanted = text(service("tailscale", "right"))
    assert given(text(service("tailscale", "wrong")), wanted, text()) == wanted
