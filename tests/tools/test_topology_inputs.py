"""The generated argument classes match the stack file schema."""

import ast

from tools.topology_inputs import TARGET, generate


def test_generated_topology_inputs_are_up_to_date():
    assert ast.dump(ast.parse(TARGET.read_text())) == ast.dump(ast.parse(generate())), "run `make schema`"
