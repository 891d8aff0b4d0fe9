"""An error names the line or the character that pasting has left in an export or a shared file."""

import pytest

from tests.projects import share_settings


@pytest.mark.parametrize("tool", ["pulumi", "tofu"])
@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ('```json\n{"key": "hunter2"}\n```\n', "state.json:1: is not valid JSON: ``` is a Markdown code fence"),
        ('{\n\t"key":\u00a0"hunter2"}\n', "line 2 has U+00A0"),
    ],
)
def test_damaged_export_is_explained(tool, text, cause, run, checkout):
    (checkout / "state.json").write_text(text)
    code, _, err = run("import", tool, str(checkout / "state.json"), "--stack", "prod")
    assert code == 1 and cause in err and "hunter2" not in err


@pytest.mark.parametrize("text", ["secrets:\n  a:\u00a0b\n", "nodes:\n  -\u00a0a\n", "name:\u00a0a\n"])
def test_special_space_in_a_shared_file_is_named(text, run, checkout):
    share_settings(checkout / "Pulumi.lab.yaml", "name", "platform", "versions", "network").write_text(text)
    code, out, err = run("check", "--stack", "lab")
    assert code and "shared/base.yaml:1" in out + err and "replace the U+00A0, no-break space" in out + err
