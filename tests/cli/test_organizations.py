"""Stacks in the organizations of Pulumi Cloud, with the real Pulumi CLI and a fake of its API."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.core.environment import qualify_hints, use_organization
from tests.cli.pulumi_cloud import Cloud, serving
from tests.cli.support import Run
from tests.cli.updates import Updates, fake_updates

pytestmark = pytest.mark.slow

ACME = "acme/talos-stacks/prod"
OWN = "kim/talos-stacks/prod"


@pytest.fixture
def cloud(checkout: Path, engine: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cloud]:
    """Pulumi Cloud with the stack acme/prod, for a user whose default is the personal account."""
    (checkout / "Pulumi.lab.yaml").rename(checkout / "Pulumi.prod.yaml")
    (checkout / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    with serving() as cloud:
        cloud.stacks[ACME] = []
        monkeypatch.setenv("PATH", f"{engine.parent}{os.pathsep}{os.environ['PATH']}")
        monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
        monkeypatch.setenv("PULUMI_BACKEND_URL", cloud.url)
        monkeypatch.setenv("PULUMI_API", cloud.url)
        monkeypatch.setenv("PULUMI_ACCESS_TOKEN", "a-token")
        monkeypatch.delenv("PULUMI_DEFAULT_ORGANIZATION", raising=False)
        yield cloud


@pytest.fixture(autouse=True)
def updates(monkeypatch: pytest.MonkeyPatch) -> Updates:
    return fake_updates(monkeypatch)


def up(run: Run, *options: str) -> tuple[int, str, str]:
    return run("up", "--yes", "--skip-preview", *options)


@pytest.mark.parametrize("name", [ACME, "acme/prod"])
def test_qualified_name_selects_the_organization(name: str, run: Run, cloud: Cloud, updates: Updates) -> None:
    cloud.stacks[OWN] = []
    assert up(run, "--stack", name)[0] == 0
    assert (set(cloud.exported), updates.options) == ({ACME}, [["--stack", "acme/prod"]])
    assert Path(".engine/logs/prod").is_dir()


@pytest.mark.parametrize(
    "variables", [{"PULUMI_STACK": "acme/prod"}, {"PULUMI_STACK": "prod", "PULUMI_DEFAULT_ORGANIZATION": "acme"}]
)
def test_variables_select_the_organization(
    variables: dict[str, str], run: Run, cloud: Cloud, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert (up(run)[0], set(cloud.exported)) == (0, {ACME})


@pytest.mark.parametrize(
    "command",
    [
        "up --all --yes",
        "up --stack acne/prod --yes",
        "recover --stack prod",
        "status --stack prod",
        "pulumi preview --stack prod",
    ],
)
def test_stack_of_another_organization_is_named_and_not_created_again(command: str, run: Run, cloud: Cloud) -> None:
    code, _, err = run(*command.split())
    assert code == 1 and "use --stack acme/prod, or set PULUMI_DEFAULT_ORGANIZATION=acme" in err
    assert [*cloud.stacks] == [ACME]


def test_stack_is_not_created_if_the_organizations_cannot_be_searched(run: Run, cloud: Cloud) -> None:
    cloud.can_list = False
    code, _, err = up(run, "--stack", "prod")
    assert (code, [*cloud.stacks]) == (1, [ACME]) and "cannot be searched" in err


def test_yes_alone_creates_no_stack_because_the_token_may_not_see_its_organization(run: Run, cloud: Cloud) -> None:
    cloud.stacks.clear()
    code, _, err = up(run, "--stack", "prod")
    assert (code, cloud.stacks) == (1, {}) and "--yes alone creates no stack" in err


def test_first_update_creates_a_new_stack_in_the_organization(run: Run, cloud: Cloud) -> None:
    cloud.stacks = {"acme/website/prod": [], "acme/talos-stacks/staging": []}
    code, out, _ = up(run, "--stack", "acme/prod")
    assert code == 0 and "created stack acme/prod" in out and ACME in cloud.stacks


def test_encrypted_value_shows_a_stack_that_the_token_cannot_see(run: Run, cloud: Cloud, checkout: Path) -> None:
    cloud.stacks.clear()
    with (checkout / "Pulumi.prod.yaml").open("a") as file:
        file.write("  talos-stacks:token:\n    secure: AAAB\n")
    code, _, err = up(run, "--stack", "other/prod")
    assert (code, cloud.stacks) == (1, {}) and "values that an existing stack has encrypted" in err
    assert "`talos-stacks recover --stack other/prod`" in err and "stack init other/prod`" in err


def test_copy_of_a_deployed_stack_file_gets_no_stack(run: Run, cloud: Cloud, checkout: Path) -> None:
    cloud.stacks[ACME] = [
        {"urn": "urn:pulumi:prod::talos-stacks::pulumi:pulumi:Stack::x", "type": "pulumi:pulumi:Stack"}
    ]
    (checkout / "Pulumi.copy.yaml").write_text((checkout / "Pulumi.prod.yaml").read_text())
    code, _, err = up(run, "--stack", "acme/copy")
    assert (code, [*cloud.stacks]) == (1, [ACME]) and "the deployed stack prod has the same cluster name" in err


def test_directory_backend_has_one_organization(
    run: Run, cloud: Cloud, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "secret")
    assert up(run, "--stack", "organization/talos-stacks/prod")[0] == 0
    assert (tmp_path / ".pulumi/stacks/talos-stacks/prod.json").is_file()
    code, _, err = up(run, "--stack", "acme/prod")
    assert code == 1 and "organization name must be 'organization'" in err


def test_stack_of_another_project_is_rejected(run: Run, checkout: Path) -> None:
    assert run("check", "--stack", "acme/talos-stacks/lab")[0] == 0
    code, _, err = run("check", "--stack", "acme/website/lab")
    assert code == 1 and "belongs to the project website, but Pulumi.yaml names talos-stacks" in err


@pytest.mark.parametrize(
    ("hint", "expected"),
    [
        ("run: talos-stacks recover --stack prod --force", "run: talos-stacks recover --stack acme/prod --force"),
        ("`talos-stacks pulumi stack rm prod.eu --force`", "`talos-stacks pulumi stack rm acme/prod.eu --force`"),
        ("`talos-stacks up --stack kim/prod`", "`talos-stacks up --stack kim/prod`"),
        ("`talos-stacks up --stack NAME`", "`talos-stacks up --stack NAME`"),
        ("`talos-stacks up` needs --stack or --all", "`talos-stacks up` needs --stack or --all"),
    ],
)
def test_hints_name_the_organization(hint: str, expected: str) -> None:
    with use_organization("acme"):
        assert qualify_hints(hint) == expected
    assert qualify_hints(hint) == hint
