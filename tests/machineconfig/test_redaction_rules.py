"""Which single value of a config is shown, and which is hidden."""

import pytest

from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machineconfig.placeholder import placeholder
from talos_stacks.machineconfig.redaction import (
    Redacted,
    is_named_secret,
    looks_secret,
    placeholder_paths,
    redact_live,
    redact_rendered,
    secret_paths,
    unredacted,
)

SECRET, UNKNOWN = str(Redacted("")), str(Redacted("", certain=False))
PLACEHOLDER = placeholder("password")


def config(path, value):
    """Return a config with one value. A path starts with the title of its document, unless that is the main one."""
    for key in reversed(path.split(".")):
        value = [value] if key == "0" else {key: value}
    return value if path[0].isupper() else {MAIN: value}


def shown(value):
    """Return what the user sees of the only value in a config."""
    while value and isinstance(value, dict | list):
        (value,) = value.values() if isinstance(value, dict) else value
    return str(value) if isinstance(value, Redacted) else value


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("machine.own.key", "a"),
        ("machine.own.key.0", "a"),
        ("machine.own.Authorization", "a"),
        ("machine.taints.0.extraArgs.psk", "a"),
        ("machine.extraArgs.taints.psk", "a"),
        ("machine.auth.username", "a"),
        ("machine.env.TS_AUTHKEY", "a"),
        ("machine.files.0.content", "AUTH_KEY=a"),
        ("machine.pods.0.httpHeaders.0.value", "a"),
        ("RegistryAuthConfig/a.username", "a"),
        ("EtcdCAConfig.issuingCA.key", "a"),
        ("BGPInstanceConfig/a.neighbors.0.authPassword", "a"),
        ("KubeAuthenticationWebhookConfig.kubeconfig", "a"),
        ("KubeAuthorizerConfig/a.kubeconfig", "a"),
        ("KubeCredentialProviderConfig.configFiles.0.content", "a"),
        ("VirtualMachineConfig/a.guest.cloudInit.userData", "a"),
        ("machine.own", "kind: Secret\ndata: {a: b}"),
        ("machine.own", "x3" * 16),
        ("machine.own", "xY" * 16),
    ],
)
def test_plaintext_that_looks_like_a_secret_is_hidden_on_both_sides(path, value):
    assert shown(redact_rendered(config(path, value), ())) == SECRET
    assert shown(redact_live(config(path, value), config("machine.other", value))) == SECRET


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("machine.tolerations.0.key", "a"),
        ("machine.tolerations.0.value", "a"),
        ("KubeletConfig.config.registerWithTaints.0.key", "a"),
        ("machine.extraArgs.authorization", "a"),
        ("machine.own", "kind: Secret"),
        ("machine.own", "kind: ConfigMap\ndata: {a: b}"),
        ("machine.own", "/var/lib/a-long-path/with/many/parts"),
        ("machine.own", "AB_" * 11),
        ("machine.own", "sha256:" + "0a" * 32),
        ("machine.own", "aaaBBB" * 6 + "a"),
    ],
)
def test_plaintext_that_only_resembles_a_secret_is_shown(path, value):
    assert shown(redact_rendered(config(path, value), ())) == value


def test_map_or_list_looks_secret_if_anything_in_it_does():
    assert looks_secret((), {"a": [{"password": "a"}]})
    assert not looks_secret((), {"a": [{"name": "a"}]})


def test_key_alone_marks_a_secret_only_in_the_fields_of_talos():
    paths = [("clientIdentity", "key"), ("password", 0), ("other", "key"), (0,)]
    assert list(filter(is_named_secret, paths)) == paths[:2]


@pytest.mark.parametrize(
    ("path", "value", "known", "expected"),
    [
        ("machine.install.disk", "/dev/hunter2", "hunter2", SECRET),
        ("machine.install.disk", "hunter2", "user:hunter2", SECRET),
        ("machine.network.interfaces.0.mtu", 1437, "1437", SECRET),
        ("machine.time.bootTimeout", "1h30m0s", "90m", SECRET),
        ("machine.install.diskSelector.busPath", "/0000:14:37.0", "1437", "/0000:14:37.0"),
        ("machine.own", True, "True", True),
        ("machine.install.disk", "", "", ""),
        ("machine.install.disk", "", "0s", ""),
        ("machine.network.interfaces.0.mtu", 1500, "0", 1500),
        ("machine.nodeLabels", {}, "hunter2", {}),
        ("HostnameConfig.hostname", "a", "hunter2", "a"),
        ("HostnameConfig.hostname.own", "a", "hunter2", UNKNOWN),
        ("LinkConfig/hunter2.mtu", 1500, "hunter2", SECRET),
    ],
)
def test_public_field_of_a_node_is_hidden_if_it_has_a_secret_of_the_stack(path, value, known, expected):
    assert shown(redact_live(config(path, value), {}, [known])) == expected


@pytest.mark.parametrize("known", ["eth0", "mtu"])
def test_name_that_the_files_have_too_is_shown_so_that_hiding_it_reveals_no_secret(known):
    ours = config("LinkConfig/eth0.mtu", 9000)
    assert shown(redact_live(config("LinkConfig/eth0.mtu", 1500), ours, [known])) == 1500


def test_unknown_document_of_a_node_is_hidden_if_the_files_give_one_of_its_kind_a_secret_name():
    live = config("LinkConfig/earlier-name.mtu", 1500)
    assert "earlier-name" not in repr(redact_live(live, {"LinkConfig/(secret 1)": Redacted({})}))
    assert shown(redact_live(live, config("LinkConfig/eth0.mtu", 1500))) == 1500


def test_text_that_the_files_have_elsewhere_is_shown_but_a_number_is_not():
    assert shown(redact_live(config("machine.own", "gold"), config("machine.other", "gold"))) == "gold"
    assert shown(redact_live(config("machine.own", 1437), config("machine.other", 1437))) == UNKNOWN


@pytest.mark.parametrize(
    ("key", "value", "known", "expected"),
    [
        *(("flag", value, "hunter2", value) for value in ("true", "False", "0", "1", "off", "")),
        ("flag", "true", "verify: true", "true"),
        ("flag", "true", "true", SECRET),
        ("password", "true", "hunter2", SECRET),
        *(("flag", value, "hunter2", UNKNOWN) for value in ("2", "10", "300000", "true,hunter1")),
    ],
)
def test_boolean_in_a_text_of_a_node_is_shown_unless_it_is_a_secret(key, value, known, expected):
    assert shown(redact_live(config(f"machine.kubelet.extraArgs.{key}", value), {}, [known])) == expected


def test_hidden_documents_are_numbered_within_their_kind_and_hide_nothing_in_others():
    documents = {title: {"a": 1} for title in (MAIN, "A/x", "A/y", "B/x", "B/public")}
    redacted = redact_rendered(documents, [(title, ()) for title in documents if title != "B/public"])
    assert redacted.keys() == {MAIN, "A/(secret 1)", "A/(secret 2)", "B/(secret 1)", "B/public"}
    assert shown(redacted["B/public"]) == 1


@pytest.mark.parametrize(
    ("value", "with_placeholders", "path"),
    [("a", "b", ()), (1, True, ()), ({}, {"a": 1}, ()), ([], ["a"], ()), (["a"], "a", (0,))],
)
def test_value_is_secret_if_placeholders_change_its_content_or_its_type(value, with_placeholders, path):
    assert secret_paths(config("own", value), config("own", with_placeholders)) == {(MAIN, ("own", *path))}


def test_placeholder_hides_its_value_or_the_document_that_it_names():
    assert placeholder_paths("A/b", ("c",), ["d", PLACEHOLDER]) == {("A/b", ("c", 1))}
    assert placeholder_paths(f"A/{PLACEHOLDER}", ("c",), "d") == {(f"A/{PLACEHOLDER}", ())}


def test_hidden_values_can_be_compared_but_not_hashed():
    assert Redacted("a") == "a" and Redacted("a") == Redacted("a") != Redacted("b")
    assert shown(unredacted(Redacted("a"))) == "a"
    with pytest.raises(TypeError):
        hash(Redacted("a"))


def test_secret_data_volume_that_only_a_node_has_shows_no_file_name():
    live = {"InlineDataVolumeConfig/a": {"secret": True, "files": {"plans": {"contents": "north"}}}}
    assert str(redact_live(live, {})["InlineDataVolumeConfig/a"]["files"]) == SECRET
