"""What reading `secrets.importFrom` gives the provider, and what it says about a file that it cannot read."""

from dataclasses import replace

import pytest

from talos_stacks.core import limits
from talos_stacks.machinery import generate_secrets, read_secrets_yaml
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.secrets_source import secrets_source
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster


def source_in(folder):
    return secrets_source(load(small_cluster("bare-metal") | {"secrets": {"importFrom": "own"}}), folder, {})


@pytest.mark.parametrize(
    ("name", "start"), [("own", "own cannot be read"), ("own/ca.key", "own ca.key cannot be read")]
)
def test_file_that_cannot_be_read_is_named_with_its_fix(tmp_path, name, start):
    (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / name).write_bytes(b"a" * (limits.SETTINGS_BYTES + 1))
    (error,) = source_in(tmp_path).errors
    assert error.message.startswith(start) and error.hint == "make it smaller"


def test_provider_gets_a_text_instead_of_the_file_only_after_a_conversion(tmp_path):
    bundle = generate_secrets("v1.6")
    (tmp_path / "own").write_text(write_secrets_yaml(bundle))
    assert source_in(tmp_path).text == ""
    with_comment = replace(bundle, k8s=replace(bundle.k8s, key=f"Bag Attributes\n{bundle.k8s.key}"))
    (tmp_path / "own").write_text(write_secrets_yaml(with_comment))
    assert read_secrets_yaml(source_in(tmp_path).text) == bundle
