"""The program and the commands read a secret from the encrypted file that its value refers to."""

from pathlib import Path

import pulumi
import pytest
from talos_stacks.components.inputs.plan import render_patches
from talos_stacks.components.inputs.project_folder import use_project_folder

from talos_stacks.engine import backend
from talos_stacks.lifecycle.snapshots.settings import new_identity
from talos_stacks.project import StackRef
from talos_stacks.project.secret_files import encrypt_secret, reference_to
from tests.components.mocked import run_program
from tests.e2e.support.small import small_cluster
from tests.machineconfig.stacks import write

FILE = "patches/manifests/lab-large.age"
IDENTITY = new_identity()
REFERENCE = reference_to(FILE, IDENTITY)
VALUE = "the value from the encrypted file"
ENCRYPTED = encrypt_secret(VALUE, IDENTITY)
PATCH = '{apiVersion: v1alpha1, kind: EnvironmentConfig, variables: {LARGE: {{ secret("large") | flow }} } }\n'
DAMAGED = pytest.mark.parametrize(
    "files",
    [{}, {FILE: ENCRYPTED[:-60]}, {FILE: "text"}, {FILE: encrypt_secret(VALUE, new_identity())}],
    ids=["missing", "truncated", "not encrypted", "another key"],
)


def render(project: Path, files: dict[str, str]):
    own = {"Pulumi.yaml": "name: talos-stacks\nruntime: python\n", "talos-stacks.json": "{}"}
    use_project_folder(write(project, {**own, "patches/all/70-large.yaml.j2": PATCH, **files}))
    return render_patches(small_cluster("bare-metal"), pulumi.Config())


def secrets_of_command(project: Path, files: dict[str, str], monkeypatch) -> dict[str, str]:
    values = {"large": REFERENCE, "small": "as it is"}
    entries = {f"talos-stacks:{name}": {"secret": True, "value": value} for name, value in values.items()}
    monkeypatch.setattr(backend, "_run_decrypting", lambda *_: entries)
    return backend.secret_config(StackRef("lab", write(project, files) / "Pulumi.lab.yaml"))


def test_patch_gets_the_content_of_the_file(tmp_path):
    texts = []

    def program():
        plan = render(tmp_path, {FILE: ENCRYPTED})
        filled = plan.filled_patches(plan.topology.nodes[0])
        pulumi.export("filled", filled.apply(lambda patches: texts.extend(patch.text for patch in patches)))

    run_program(program, secrets={"talos-stacks:large": REFERENCE})
    assert VALUE in "".join(texts) and IDENTITY not in "".join(texts)


@DAMAGED
def test_program_stops_if_the_file_cannot_be_decrypted(files, tmp_path):
    def program():
        with pytest.raises(pulumi.RunError, match=f"large: its value is in {FILE}") as error:
            render(tmp_path, files)
        assert IDENTITY not in str(error.value)

    run_program(program, secrets={"talos-stacks:large": REFERENCE}, preview=True)


def test_command_gets_the_content_of_the_file_whatever_its_line_endings_are(tmp_path, monkeypatch):
    secrets = secrets_of_command(tmp_path, {FILE: ENCRYPTED.replace("\n", "\r\n")}, monkeypatch)
    assert secrets == {"large": VALUE, "small": "as it is"}


@DAMAGED
def test_command_still_gets_the_other_secrets_if_the_file_cannot_be_decrypted(files, tmp_path, monkeypatch, capsys):
    assert secrets_of_command(tmp_path, files, monkeypatch) == {"small": "as it is"}
    assert FILE in capsys.readouterr().err
