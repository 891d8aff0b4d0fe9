"""No output shows a secret, or depends on one, wherever a patch puts it. Masking is off, to test the first barrier.

The fields are shuffled into batches, each with a secret of its own. Every submission has the fields that are shown
or stored most often, and the first batch of each form of the config.
"""

import difflib
import random
import re
from pathlib import Path

import pytest

from talos_stacks.machineconfig import PlanError, make_plan
from talos_stacks.machineconfig.redaction import as_talos_writes
from talos_stacks.machinery.releases.versions import parse_tag
from tests.canaries.fields import fields_of
from tests.canaries.stack import NODE, Stack, run
from tests.leak_search import with_decodings
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_masking")]

SEED = 1
BATCH_SIZE = 24
VERSIONS = {"documents": DEFAULT, "v1alpha1": CONTRACT_1_13}
EXPOSED = re.compile(
    r"KubeSchedulerConfig\.image|KubeletConfig\.image|KubeNodeConfig\.labels|SysctlConfig|EnvironmentConfig"
    r"|(RegistryAuth|KubeInlineManifest|DummyLink|KernelModule)Config\.name|TimeSyncConfig\.bootTimeout"
    r"|HostnameConfig\.hostname|the (name|value)"
    r"|Kube\w+Config\.kubeconfig|KubeCredentialProviderConfig\.configFiles|InlineDataVolumeConfig\.files"
    r"|BGPInstanceConfig.*authPassword|VirtualMachineConfig.*userData"
)
UNUSED = {"unused": "canary-that-no-patch-uses"}


def all_fields(form):
    version = parse_tag(VERSIONS[form]["talos"])
    return fields_of((version.major, version.minor, version.patch), main=form == "v1alpha1")


def batches():
    yield pytest.param(
        "documents", [item for item in all_fields("documents") if EXPOSED.match(item.title)], id="exposed"
    )
    for form in VERSIONS:
        fields = all_fields(form)
        random.Random(SEED).shuffle(fields)
        for number, start in enumerate(range(0, len(fields), BATCH_SIZE)):
            marks = [pytest.mark.search] if number else []
            yield pytest.param(form, fields[start : start + BATCH_SIZE], id=f"{form}-{number}", marks=marks)


def secrets_of(fields, variant, *, is_valid=True):
    return UNUSED | {item.secret: item.value(variant, is_valid=is_valid) for item in fields}


def assert_no_canary(outputs, fields):
    titles = {item.secret: item.title for item in fields}
    values = [
        pair
        for variant in (0, 1)
        for is_valid in (True, False)
        for pair in secrets_of(fields, variant, is_valid=is_valid).items()
    ]
    forms = {form: titles.get(name, name) for name, value in values for form in as_talos_writes(value)}
    forms["canary"] = "a part of a secret"
    texts = {name: with_decodings(text.encode()).decode(errors="replace") for name, text in outputs.items()}
    leaks = {
        f"{title} in {name}: {line.strip()[:200]}"
        for name, text in texts.items()
        for form, title in forms.items()
        if form in text
        for line in text.splitlines()
        if form in line
    }
    assert not leaks, "\n".join(sorted(leaks))


def assert_same(first, second):
    differences = [
        line
        for name in first
        for line in difflib.unified_diff(first[name].splitlines(), second[name].splitlines(), name, n=1, lineterm="")
    ]
    assert not differences, "\n".join(differences)


def pass_checks(stack, fields):
    """Waive every finding that can be waived, and drop the patches of the others. Return the remaining fields."""
    waived, tried = set(), set()
    while True:
        stack.write(fields, waived)
        try:
            make_plan(stack.cluster, patches=Path("patches"))
        except PlanError as error:
            findings = error.findings
        else:
            return fields
        if new := {finding.check for finding in findings} - {"", "cannot-be-merged", *tried}:
            waived, tried = waived | new, tried | new
        elif blamed := [item for item in fields if any(item.file == finding.location.file for finding in findings)]:
            fields = [item for item in fields if item not in blamed]
        elif unused := {finding.value for finding in findings} & waived:
            waived -= unused
        else:  # The finding is about the final config, so look for its cause.
            assert fields, findings
            fields = without_cause(stack, fields, waived, str(findings[0]))


def without_cause(stack, fields, waived, line):
    """Return the fields without the first one with which the checks report a line."""
    passing, failing = 0, len(fields)
    while failing - passing > 1:
        middle = (passing + failing) // 2
        stack.write(fields[:middle], waived)
        try:
            make_plan(stack.cluster, patches=Path("patches"))
            lines = ""
        except PlanError as error:
            lines = "\n".join(map(str, error.findings))
        passing, failing = (passing, middle) if line in lines else (middle, failing)
    return fields[:passing] + fields[failing:]


def pass_with_values(stack, fields):
    """Drop the patches that the program rejects with either valid value. Return the rest, and their first updates."""
    while True:
        fields = pass_checks(stack, fields)
        updates = []
        for variant in (0, 1):
            updates.append(stack.run_program(secrets_of(fields, variant)))
            assert_no_canary(updates[-1].outputs, fields)
            if error := updates[-1].error:
                blamed = [item for item in fields if item.file in error] or fields[-1:]
                assert blamed, error
                fields = [item for item in fields if item not in blamed]
                break
        else:
            return fields, updates


def preview(stack, secrets, previous, update=None):
    """Return every output of the program and of the commands that read the state."""
    update = update or stack.run_program(secrets, previous)
    return update.outputs | stack.run_commands(secrets, previous, update)


def offline_outputs(stack):
    outputs = {command: run(*command.split()) for command in ("check", f"explain {NODE} machine", "render")}
    return outputs | {str(file): file.read_text() for file in (stack.folder / "out").rglob("*") if file.is_file()}


@pytest.mark.parametrize(("form", "fields"), list(batches()))
def test_no_output_shows_a_secret_or_depends_on_it(form, fields, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    stack = Stack(tmp_path, VERSIONS[form])
    stack.write([])
    plain = stack.run_program(UNUSED)
    accepted, created = pass_with_values(stack, fields)
    assert len(accepted) >= len(fields) // 3, "too few patches reach the program for the test to prove much"
    values = [secrets_of(accepted, variant) for variant in (0, 1)]
    assert "canary" in repr(created[0].state)
    assert_no_canary(offline_outputs(stack), accepted)

    scenarios = {
        "new": [preview(stack, values[variant], None, created[variant]) for variant in (0, 1)],
        "added": [preview(stack, values[variant], plain) for variant in (0, 1)],
    }
    invalid = [preview(stack, secrets_of(accepted, variant, is_valid=False), plain) for variant in (0, 1)]
    changed = preview(stack, values[1], created[0])
    for old_name in (item.value(0) for item in accepted if item.is_name):  # the stack no longer has that secret
        changed = {name: text.replace(old_name, "") for name, text in changed.items()}
    stack.write([])
    scenarios["removed"] = [preview(stack, values[variant], created[variant]) for variant in (0, 1)]

    first, second = (
        {f"{name}: {output}": text for name, pair in scenarios.items() for output, text in pair[variant].items()}
        for variant in (0, 1)
    )
    for outputs in (first, second, changed, *invalid):
        assert_no_canary(outputs, accepted)
    assert_same(first, second)
    assert_same(*invalid)
    assert "(secret" in first["added: diff"]
