"""Errors in a patch that uses a secret never show any part of the secret."""

import pytest

from talos_stacks.machinery import ConfigError
from tests.cli.fake_nodes import FakeNodes
from tests.cli.support import Run

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_masking")]

USE_SECRET = '{{ secret("pw") }}'


@pytest.mark.parametrize(
    "patch",
    [
        f'apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: "{USE_SECRET}"\n',
        f'apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: {{"{USE_SECRET}!": a}}\n',
        f'apiVersion: v1alpha1\nkind: KubeClusterConfig\nclusterName: "{USE_SECRET}"\n',
        f'machine: {{network: {{hostname: "{USE_SECRET}"}}}}\n',
        f'machine: {{nodeLabels: {{"{USE_SECRET}!": a}}}}\n',
        f'machine: {{time: {{bootTimeout: "{USE_SECRET}"}}}}\n',
        f'machine: {{"{USE_SECRET}": 1}}\n',
        f"machine: [{USE_SECRET}\n",
        f'cluster: {{clusterName: "{USE_SECRET}"}}\n',
        f"apiVersion: v1alpha1\nkind: {USE_SECRET}\n",
        f'apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: "{USE_SECRET}-+-+"\n',
    ],
)
def test_errors_never_contain_the_secret_value(patch: str, run: Run, fake_nodes: FakeNodes) -> None:
    fake_nodes.secrets["pw"] = "correcthorse"
    fake_nodes.apply()
    (fake_nodes.checkout / "patches/controlplane/71-own.yaml.j2").write_text(patch)
    for arguments in (("render", "--stack", "lab", "--show-secrets"), ("diff",)):
        code, out, err = run(*arguments)
        assert (code, out) == (1, "") and "correcthorse" not in err.casefold()
        assert "patches/controlplane/71-own.yaml.j2:" in err


def test_missing_secret_error_names_the_command_to_set_it(run: Run, fake_nodes: FakeNodes) -> None:
    fake_nodes.apply()
    (fake_nodes.checkout / "patches/controlplane/71-own.yaml.j2").write_text(
        "machine: {env: {a: " + USE_SECRET + "}}\n"
    )
    code, _, err = run("render", "--stack", "lab", "--show-secrets")
    assert code == 1
    assert "patches/controlplane/71-own.yaml.j2: uses the secret pw, which the stack does not have; set it with" in err


def test_generation_error_with_real_secrets_is_not_quoted(
    run: Run, fake_nodes: FakeNodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake_nodes.secrets["pw"] = "correcthorse"
    fake_nodes.apply()
    (fake_nodes.checkout / "patches/controlplane/71-own.yaml.j2").write_text(
        "machine: {sysctls: {a: " + USE_SECRET + "}}\n"
    )

    def reject(_: object) -> str:
        raise ConfigError("refused: correcthorse")

    monkeypatch.setattr("talos_stacks.engine.configs.rendered_configs.generate_configuration", reject)
    code, out, err = run("diff", "--node", "lab-controlplane-01")
    assert (code, out) == (1, "") and "lab-controlplane-01: the config is invalid" in err and "correcthorse" not in err
