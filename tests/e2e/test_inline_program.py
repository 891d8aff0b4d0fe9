"""The inline program of the library guide, with only the files and the environment that the guide gives the user."""

import shutil

import pytest

from talos_stacks.project.environment import link_environment
from tests.components.library_guide import snippet
from tests.docs.pages import blocks
from tests.e2e.support.clone import Clone
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.stack


def test_inline_program_creates_and_destroys_a_cluster(tmp_path, engine):
    user = Clone(tmp_path, engine)
    user.folder = tmp_path / "platform"
    user.folder.mkdir()
    link_environment(user.folder)
    (user.folder / "Pulumi.yaml").write_text(blocks("docs/how-to/library.md", "yaml")[0].text)
    (user.folder / "deploy.py").write_text(snippet("create_or_select_stack"))
    (tmp_path / "lab").mkdir()
    lab = Rehearsal(tmp_path / "lab")
    lab.topology = small_cluster("bare-metal")
    lab.save()
    shutil.copy(lab.project / "Pulumi.lab.yaml", user.folder)
    with user.on_machines_of(lab):
        user.command(".venv/bin/python", "deploy.py")
        assert len(lab.journal("etcd-bootstrap")) == 1
        assert "PULUMI_OPTION_IGNORE_PROTECT=true" in user.pulumi("destroy", "--yes", "--skip-preview", fails=True)
        assert lab.journal("erased") == []
        user.command(".venv/bin/python", "deploy.py", "destroy")
        assert set(lab.machines_with("erased")) == {node["name"] for node in lab.topology["nodes"]}
