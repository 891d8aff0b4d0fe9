"""An undefined name is reported in the template's own terms, not in Python's."""

from pathlib import Path

import pytest

from tests.machineconfig.stacks import RenderingError, render_node, stack, write


def message_and_hint(folder: Path, expression: str) -> tuple[str, str]:
    topology = stack()
    node = topology.node("cp1")
    write(folder, {"all/10-a.yaml.j2": f"a: 1\nb: {expression}\n"})
    with pytest.raises(RenderingError) as caught:
        render_node(topology, node, root=folder)
    (finding,) = caught.value.findings
    assert finding.location.line == 2
    return finding.message, finding.hint


@pytest.mark.parametrize(
    ("expression", "message", "hint"),
    [
        ("{{ node.data.rack }}", "node.data has no rack", "set it in the stack file (data: {rack: ...} on the node)"),
        (
            "{{ node.data['rack'] }}",
            "node.data has no rack",
            "set it in the stack file (data: {rack: ...} on the node)",
        ),
        ("{{ cluster.data.rack }}", "cluster.data has no rack", "set it in the stack file (data: {rack: ...} on the c"),
        (
            "{{ cluster.nam }}",
            'cluster has no nam (did you mean "name"?)',
            "available: allow_scheduling_on_control_planes, api_",
        ),
        (
            "{{ facts.adressing }}",
            'facts has no adressing (did you mean "addressing"?)',
            "available: address_with_prefix, ",
        ),
        ("{% set d = node.data %}{{ d.rack }}", "d has no rack", "it is empty"),
        ("{{ (node.data).rack }}", "a map has no rack", "it is empty"),
        ("{{ node.data.rack }}{{ cluster.data.rack }}", "a map has no rack", "it is empty"),
        ("{{ rack }}", "rack is not defined", "available names: node, cluster, facts, secret, include"),
    ],
)
def test_undefined_name_reports_its_owner_and_a_hint(expression: str, message: str, hint: str, tmp_path: Path) -> None:
    reported = message_and_hint(tmp_path, expression)
    assert reported[0] == message
    assert reported[1].startswith(hint)


def test_hint_omits_pydantic_methods(tmp_path: Path) -> None:
    assert "model_" not in message_and_hint(tmp_path, "{{ cluster.xyz }}")[1]
    assert "copy" not in message_and_hint(tmp_path, "{{ node.xyz }}")[1]
