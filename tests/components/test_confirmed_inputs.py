"""The program of an update rejects any input that its preview has not read."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pulumi
import pytest
from talos_stacks.components.inputs.cluster_args import ClusterArgs
from talos_stacks.components.stack import load_stack

from talos_stacks.internal_variables import CONFIRMED_INPUTS
from talos_stacks.topology import stackfile
from tests.components.mocked import run_program
from tests.examples import lab_stack_file
from tests.projects import share_settings
from tests.reports import reported, request_report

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
