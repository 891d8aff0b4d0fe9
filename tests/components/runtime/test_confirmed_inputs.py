"""The program of an update rejects any input that its preview has not read."""

from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pulumi
import pytest
from talos_stacks.components.cluster_args import ClusterArgs
from talos_stacks.components.inputs.plan import render_patches
from talos_stacks.components.runtime.confirmed_inputs import bind_input, bind_plan, bind_program
from talos_stacks.components.stack import load_stack

from talos_stacks.core.internal_variables import CONFIRMED_INPUTS
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import stackfile
from tests.components.mocked import run_program
from tests.examples import lab_stack_file
from tests.projects import share_settings
from tests.reports import reported, request_report

pytestmark = pytest.mark.slow

Confirm = Callable[[Callable[[], None]], None]
LABEL = "apiVersion: v1alpha1\nkind: KubeNodeConfig\nlabels: { %s }"


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    (tmp_path / "Pulumi.lab.yaml").write_text(lab_stack_file())
    share_settings(tmp_path / "Pulumi.lab.yaml", "name", "nodes")
    (tmp_path / "patches/all").mkdir(parents=True)
    (tmp_path / "patches/manifests").mkdir()
    (tmp_path / "patches/all/80-label.yaml.j2").write_text(LABEL % 'a: {{ include("manifests/a") }}')
    (tmp_path / "patches/manifests/a").write_text("one")
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def confirm(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Confirm:
    """Run a program as the preview of `up`, and leave the environment of its update."""

    def preview(program: Callable[[], None]) -> None:
        with monkeypatch.context() as during_preview:
            request_report(tmp_path, during_preview)
            program()
            inputs = reported().inputs
        monkeypatch.setenv(CONFIRMED_INPUTS, "\n".join(inputs))

    return preview


def load(project: Path, secret: str = "one", **changes: Any) -> None:
    """``changes`` are in the config that Pulumi passes, but not in the stack file."""
    config = {"talos-stacks:cluster": stackfile.read("lab", project, merge=False).config["cluster"] | changes}
    run_program(lambda: load_stack(folder=project), config=config, secrets={"talos-stacks:key": secret}, preview=True)


@pytest.mark.parametrize(
    ("file", "text", "subject"),
    [
        ("shared/base.yaml", "data: { site: other }", "a setting of the cluster"),
        ("patches/all/81-new.yaml", LABEL % "b: two", "a patch or a manifest"),
        ("patches/manifests/a", "two", "a patch or a manifest"),
        ("__main__.py", "import os", "the program"),
    ],
)
def test_changed_file_is_rejected(project: Path, confirm: Confirm, file: str, text: str, subject: str) -> None:
    confirm(lambda: load(project))
    with (project / file).open("a") as stream:
        stream.write(text)
    with pytest.raises(pulumi.RunError, match=f"lab has changed since this preview: {subject} differs"):
        load(project)


@pytest.mark.parametrize("changes", [{"name": "other"}, {"secret": "two"}])
def test_config_is_judged_as_pulumi_passed_it(project: Path, confirm: Confirm, changes: dict[str, str]) -> None:
    confirm(lambda: load(project))
    load(project)
    with pytest.raises(pulumi.RunError, match="the stack's config differs"):
        load(project, **changes)


def test_environment_may_issue_new_credentials(project: Path, confirm: Confirm) -> None:
    with (project / "Pulumi.lab.yaml").open("a") as stream:
        stream.write("environment: [cloud]\n")
    confirm(lambda: load(project))
    load(project, secret="two")
    with pytest.raises(pulumi.RunError, match="the stack's config differs"):
        load(project, name="other")


def test_topology_that_a_program_computes_is_bound_too(project: Path, confirm: Confirm) -> None:
    def validate(**changes: Any) -> None:
        topology = stackfile.read("lab", project).config["cluster"] | changes
        run_program(lambda: ClusterArgs(topology, folder=project).validate(), stack="other", preview=True)

    confirm(validate)
    validate()
    with pytest.raises(pulumi.RunError, match="a setting of the cluster differs"):
        validate(name="other")


def test_configs_that_a_program_renders_without_a_cluster_are_bound_too(project, confirm):
    def render(**changes):
        topology = stackfile.read("lab", project).config["cluster"] | changes
        run_program(lambda: render_patches(topology, pulumi.Config()), preview=True)

    confirm(render)
    with pytest.raises(pulumi.RunError, match="of lab differs"):
        render(data={"site": "other"})


@pytest.mark.parametrize(("text", "ca"), [("two", "one"), ("one", "two")])
def test_other_secrets_are_not_imported(tmp_path, confirm, text, ca):
    def bind(text="one", ca="one"):
        source = SecretsSource(tmp_path / "secrets.yaml", ca_certificates=frozenset([ca]))
        source.path.write_text(text)
        run_program(lambda: bind_plan({}, Mock(patches={}, withheld=()), source))

    confirm(bind)
    bind()
    with pytest.raises(pulumi.RunError, match=r"secrets\.importFrom"):
        bind(text, ca)


def test_only_an_input_that_the_preview_has_reached_is_compared(confirm):
    confirm(lambda: run_program(lambda: bind_input("early", 1)))
    run_program(lambda: bind_input("late", 2))
    with pytest.raises(pulumi.RunError, match="early"):
        run_program(lambda: bind_input("early", 2))


def test_unreadable_file_or_folder_beside_the_program_is_no_error(tmp_path, monkeypatch):
    (tmp_path / "folder.py").mkdir()
    (tmp_path / "private.py").touch()
    monkeypatch.chdir(tmp_path)
    request_report(tmp_path, monkeypatch)
    monkeypatch.setattr("os.access", lambda path, _: Path(path).name != "private.py")  # root may read any file
    monkeypatch.setattr(Path, "read_bytes", Mock(side_effect=PermissionError))
    run_program(lambda: bind_program(None))
    assert len(reported().inputs) == 2
