"""Registry mirrors with paths, and credentials for registries that are behind mirrors."""

from pathlib import Path
from typing import Any

import pytest

from tests.machineconfig.stacks import IN_FIELDS, errors_and_warnings

pytestmark = pytest.mark.slow

AUTH = "machine: {registries: {config: {%s: {auth: {username: a, password: '{{ secret(\"pw\") }}'}}}}}\n"
AUTH_DOCUMENT = (
    "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: %s\nusername: a\npassword: '{{ secret(\"pw\") }}'\n"
)
MIRROR_DOCUMENT = "apiVersion: v1alpha1\nkind: RegistryMirrorConfig\nname: %s\nendpoints: [{url: %s}]\n"
MIRROR = "https://mirror.example.net"


def warned(folder: Path, text: str, mirrors: Any, *more: str) -> tuple[str, ...]:
    files = {f"all/7{index}-x.yaml.j2": patch for index, patch in enumerate((text, *more))}
    refused, lines = errors_and_warnings(folder, files, **({"network__registryMirrors": mirrors} if mirrors else {}))
    assert refused == ()
    return lines


@pytest.mark.parametrize("text", [AUTH, AUTH_DOCUMENT])
@pytest.mark.parametrize(
    ("registry", "mirrors"), [("docker.io", {"docker.io": [MIRROR]}), ("ghcr.io", {"*": [MIRROR]})]
)
def test_credential_that_no_mirror_uses_warns(text: str, registry: str, mirrors: Any, tmp_path: Path) -> None:
    (line,) = warned(tmp_path, text % registry, mirrors)
    assert f"the credential for {registry} does not apply to its mirrors (mirror.example.net, patches/all/28-" in line
    assert line.endswith("use the mirror's host name, mirror.example.net [unused-credential]")


def test_mirror_document_is_checked_too(tmp_path: Path) -> None:
    (line,) = warned(tmp_path, AUTH_DOCUMENT % "ghcr.io", None, MIRROR_DOCUMENT % ("ghcr.io", MIRROR))
    assert "does not apply to its mirrors (mirror.example.net, patches/all/71-x.yaml.j2:4)" in line


@pytest.mark.parametrize(
    ("registry", "mirrors"),
    [
        ("mirror.example.net", {"docker.io": [MIRROR]}),
        ("ghcr.io", {"docker.io": [MIRROR]}),
        ("docker.io", {"docker.io": [MIRROR, "https://registry-1.docker.io"]}),
        ("ghcr.io", {"ghcr.io": ["https://ghcr.io"], "*": [MIRROR]}),
    ],
)
def test_used_credential_passes(registry: str, mirrors: Any, tmp_path: Path) -> None:
    assert warned(tmp_path, AUTH % registry, mirrors) == ()


WITH_PATH = {"docker.io": [f"{MIRROR}/v2/hub"]}
MIRRORS = "machine: {registries: {mirrors: {docker.io: {%s}}}}\n"


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        (
            "overridePath: false",
            'machine.registries.mirrors["docker.io"].overridePath is false, but the stack file specifies true',
        ),
        ("overridePath: {$patch: delete}", '["docker.io"].overridePath is not set, but the stack file specifies true'),
        (
            "endpoints: ['https://robot:t0ps3cret@other.example.net/']",
            "mirror other.example.net of docker.io has no path, but overridePath is set"
            " (patches/all/28-registries.yaml.j2:10); append /v2 to its URL [mirror-path]",
        ),
    ],
)
def test_patch_cannot_leave_a_mirror_without_its_path(settings: str, message: str, tmp_path: Path) -> None:
    files = {"all/70-x.yaml": MIRRORS % settings}
    (line,), _ = errors_and_warnings(tmp_path, files, network__registryMirrors=WITH_PATH, versions=IN_FIELDS)
    assert line.startswith("patches/all/70-x.yaml:1 (cp1, w1): ") and message in line


@pytest.mark.parametrize("settings", ["overridePath: true", f"endpoints: ['{MIRROR}/v2/other']"])
def test_mirror_with_a_path_passes(settings: str, tmp_path: Path) -> None:
    files = {"all/70-x.yaml": MIRRORS % settings}
    assert errors_and_warnings(tmp_path, files, network__registryMirrors=WITH_PATH, versions=IN_FIELDS) == ((), ())


def test_deleting_a_stack_file_mirror_is_rejected(tmp_path: Path) -> None:
    files = {"all/70-x.yaml": MIRRORS % "$patch: delete"}
    (line,), _ = errors_and_warnings(tmp_path, files, network__registryMirrors=WITH_PATH, versions=IN_FIELDS)
    assert line.endswith("[unapplied-registries]")


def test_duplicate_url_with_a_password_is_hidden(tmp_path: Path) -> None:
    url = "https://robot:t0ps3cret@mirror.example.net"
    lines = errors_and_warnings(tmp_path, {"all/70-x.yaml": MIRRORS % f"endpoints: ['{url}', '{url}']"})[0]
    assert "a secret value appears twice in endpoints" in lines[0]
    assert "t0ps3cret" not in str(lines)


@pytest.mark.parametrize(
    "text",
    [
        "machine: {registries: {mirrors: {quay.io: {endpoints: [%s/v2/quay]}}}}\n",
        MIRROR_DOCUMENT % ("quay.io", "%s/v2/quay"),
    ],
)
def test_v2_inside_a_path_warns_without_override_path(text: str, tmp_path: Path) -> None:
    (line,) = warned(tmp_path, text % MIRROR, None)
    assert "mirror mirror.example.net of quay.io has /v2 in its path, and containerd appends another /v2" in line
    assert line.endswith("set overridePath: true for it [mirror-path-twice]")
    assert warned(tmp_path, (text % MIRROR).replace("v2/quay", "quay/v2"), None) == ()
    with_override = text.replace("/v2/quay}", "/v2/quay, overridePath: true}").replace(
        "[%s/v2/quay]}", "[%s/v2/quay], overridePath: true}"
    )
    assert warned(tmp_path, with_override % MIRROR, None) == ()


@pytest.mark.parametrize(
    ("name", "mirror", "host"),
    [
        ("https://mirror.example.net", MIRROR, "mirror.example.net"),
        ("mirror.example.net", f"{MIRROR}:5000", "mirror.example.net:5000"),
    ],
)
@pytest.mark.parametrize("text", [AUTH, AUTH_DOCUMENT])
def test_credential_must_match_the_registry_host_and_port(
    text: str, name: str, mirror: str, host: str, tmp_path: Path
) -> None:
    (line,) = warned(tmp_path, text % name, {"docker.io": [mirror]})
    assert f"the credential for {name} is never used, because images are pulled from {host}; use {host} as" in line
    assert warned(tmp_path, text % host, {"docker.io": [mirror]}) == ()
