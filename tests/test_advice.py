"""An installed user needs only `talos-stacks`, so no message, help text or project file advises another command."""

import re

import pytest

from tests.advice.collection import source_strings
from tests.checkout import ROOT
from tools.docs.cli import make_targets

pytestmark = pytest.mark.slow

TARGETS = "|".join(make_targets())
ADVICE = re.compile(
    rf"(?:^|`|: |-- |  )make (?:{TARGETS})(?![\w-])"
    r"|\b(?:STACK|TARGET|FORCE)=(?!\)\S)"
    r"|(?<!talos-stacks )\bpulumi (?:(?:up|preview) --(?!json)|login\b(?! s3)|config |refresh|state )"
    r"|\b(?:run|use|with) `pulumi "
)
ALLOWED = {
    "components/runtime/messages.py": "run `pulumi up` again",
    "talos_stacks/migration/sources/states.py": "`pulumi refresh` and `pulumi up`|`pulumi stack export",
    "talos_stacks/project/requirements.py": "make setup",
    "talos_stacks/project/missing_fixes.py": "make setup",
    "talos_stacks/engine/invocation.py": "run `pulumi up`",
}
"""The commands for plain Pulumi or another Pulumi program, and the one that installs a project's own talos-stacks."""
TEMPLATES = ("talos_stacks/**/*.j2", "talos_stacks/project/template/*.md", "patches/**/*.*")
STACK_FILES = ("Pulumi.*.yaml", "docs/examples/*/Pulumi.*.yaml")


def test_messages_advise_only_talos_stacks() -> None:
    texts = source_strings()
    found = [str(text) for text in texts if ADVICE.search(re.sub(ALLOWED.get(text.file, ""), "", text.text))]
    assert found == []


@pytest.mark.parametrize("pattern", [*TEMPLATES, *STACK_FILES, "docs/stack.schema.json"])
def test_templates_and_stack_files_advise_only_talos_stacks(pattern: str) -> None:
    lines = [line for path in ROOT.glob(pattern) for line in path.read_text(encoding="utf-8").splitlines()]
    if pattern == "Pulumi.*.yaml":  # These belong to a clone, where `pulumi install` does not install our command.
        lines = [line.replace("pulumi config set --secret", "") for line in lines]
    assert lines and list(filter(ADVICE.search, lines)) == []


@pytest.mark.parametrize("text", ["make setup", "run `make lab`", "To retry: make lab-down", "`pulumi up --refresh`"])
def test_advice_is_detected(text: str) -> None:
    assert ADVICE.search(text)
