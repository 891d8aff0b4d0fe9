"""Every stack file, excerpt and patch in the manual passes `talos-stacks check`."""

import json
import shutil
from pathlib import Path

import pytest
import yaml

from talos_stacks.cli.main import main
from tests.checkout import ROOT
from tests.docs.examples import EXCERPT, OTHER_FILE, PATCH, RECIPES, STACK_FILE, merge
from tests.docs.pages import PAGES, Block, blocks
from tests.projects import write_files

pytestmark = pytest.mark.slow

EXAMPLES = [block for page in PAGES if page != RECIPES for block in blocks(page, "yaml")]


def examples(header):
    return pytest.mark.parametrize("block", [block for block in EXAMPLES if header.match(block.text)], ids=str)


def stack_files(page: str) -> dict[str, str]:
    """Return the text of the example stacks and of the page's own stack files, by stack name.

    A reference page also has the stack files of the guide with the same file name.
    """
    pages = (page, page.replace("docs/reference/", "docs/how-to/"))
    own = ((STACK_FILE.match(block.text), block.text) for block in EXAMPLES if block.page in pages)
    return {
        **{path.name.split(".")[1]: path.read_text() for path in ROOT.glob("Pulumi.*.yaml")},
        **{header["stack"]: text for header, text in own if header},
    }


def apply_excerpt(block: Block) -> tuple[str, str]:
    """Return the name of the stack that an excerpt extends, and its stack file with the excerpt merged into it."""
    key, stack = EXCERPT.match(block.text)["key"], block.stack
    assert stack, f"{block}: put <!-- tested with stack NAME --> and a blank line before the excerpt"
    base = yaml.safe_load(stack_files(block.page)[stack])
    return stack, yaml.safe_dump(merge(base, {"config": {key: yaml.safe_load(block.text)}}), sort_keys=False)


@pytest.fixture
def check(block: Block, tmp_path: Path, capsys: pytest.CaptureFixture[str]):
    """A function that checks one stack in a project with only the built-in patches, and returns the JSON output."""

    def run(stack: str, text: str) -> dict:
        shutil.copy(ROOT / "Pulumi.yaml", tmp_path)
        (tmp_path / f"Pulumi.{stack}.yaml").write_text(text)
        if "talos-gpu-01" in text:  # Its extensions wait for these kernel modules.
            shutil.copytree(ROOT / "patches/node/talos-gpu-01", tmp_path / "patches/node/talos-gpu-01")
        if "role: gpu" in text:  # The page's patch loads the kernel modules for this role.
            patches = (item.text for item in blocks(block.page, "yaml") if item.text.startswith("# patches/role/gpu/"))
            write_files(tmp_path, {content.split()[1]: content.encode() for content in patches})
        shared = (item.text for item in blocks(block.page, "yaml") if item.text.startswith("# shared/"))
        write_files(tmp_path, {content.split()[1]: content.encode() for content in shared})
        platform = yaml.safe_load(text)["config"].get("talos-stacks:cluster", {}).get("platform", {})
        if foundation := platform.get("foundation"):
            (tmp_path / f"Pulumi.{foundation}.yaml").write_text(stack_files(block.page)[foundation])
        for other in (item for item in blocks(block.page, "yaml") if "after:" in text and item != block):
            if header := STACK_FILE.match(other.text):  # rollout.after names the page's other stacks
                (tmp_path / f"Pulumi.{header['stack']}.yaml").write_text(other.text)
        code = main(["check", "--project", str(tmp_path), "--without-secrets", "--output", "json"])
        output = capsys.readouterr()
        assert code != 1, output.err
        return json.loads(output.out)

    return run


def test_every_yaml_block_names_its_file():
    headers = (STACK_FILE, EXCERPT, PATCH, OTHER_FILE)
    assert [str(block) for block in EXAMPLES if not any(header.match(block.text) for header in headers)] == []


@examples(STACK_FILE)
def test_stack_file_has_no_findings(block: Block, check):
    assert check(STACK_FILE.match(block.text)["stack"], block.text)["findings"] == []


@examples(EXCERPT)
def test_excerpt_has_no_findings_except_unrendered_charts(block: Block, check):
    """Rendering a chart needs its repository."""
    stack, text = apply_excerpt(block)
    charts = yaml.safe_load(block.text).get("manifests", {}).get("charts", {})
    findings = [(finding["path"], finding["message"].partition(":")[0]) for finding in check(stack, text)["findings"]]
    assert findings == [(f"manifests.charts.{name}", "is not rendered") for name in charts]


@examples(PATCH)
def test_patch_applies_without_findings_or_warnings(block: Block, check, tmp_path: Path):
    """It is checked with the excerpt before it, or else with its stack. `check` warns if it is empty for every node."""
    path = PATCH.match(block.text)["path"]
    (tmp_path / path).parent.mkdir(parents=True)
    (tmp_path / path).write_text(block.text)
    excerpts = [item for item in blocks(block.page, "yaml") if item.line < block.line and EXCERPT.match(item.text)]
    own = Path(path).parent.name if path.startswith("patches/stack/") else "lab"
    stack, text = apply_excerpt(excerpts[-1]) if excerpts else (own, stack_files(block.page)[own])
    result = check(stack, text)
    assert result["findings"] == []
    assert [warning for warning in result["warnings"] if warning["file"] == path] == []


@examples(OTHER_FILE)
def test_other_file_is_valid_yaml(block: Block):
    assert all(isinstance(document, dict) for document in yaml.safe_load_all(block.text))


def test_excerpts_merge_nodes_by_name_and_replace_other_lists():
    base = {"nodes": [{"name": "a", "role": "worker"}], "network": {"nodes": ["old"], "vip": "old", "cni": "none"}}
    excerpt = {"nodes": [{"name": "b"}, {"name": "a", "retire": True}], "network": {"nodes": ["new"], "vip": None}}
    assert merge(base, excerpt) == {
        "nodes": [{"name": "a", "role": "worker", "retire": True}, {"name": "b"}],
        "network": {"nodes": ["new"], "cni": "none"},
    }
