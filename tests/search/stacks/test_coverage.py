"""The matrix has every command that changes something, and every disturbance meets a command."""

from tests.cli.parsers import leaf_commands
from tests.search.stacks.commands import COMMANDS, LEFT_OUT
from tests.search.stacks.disturbances import DISTURBANCES


def test_every_command_of_the_parser_is_in_the_matrix_or_left_out_for_a_reason():
    names = list(leaf_commands())
    crossed = [name for name in names if any(command.line.startswith(f"{name} ") for command in COMMANDS)]
    left_out = [name for group in LEFT_OUT.values() for name in group]
    assert sorted(crossed + left_out) == sorted(names), "classify the command in tests/search/stacks/commands.py"


def test_every_disturbance_meets_a_command_and_names_only_those_that_exist():
    names = {command.name for command in COMMANDS}
    for disturbance in DISTURBANCES:
        assert any(map(disturbance.affects, COMMANDS)) and names.issuperset(disturbance.also), disturbance.name
