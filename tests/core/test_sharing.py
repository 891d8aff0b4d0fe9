"""Results are reused only for the very same objects."""

from talos_stacks.core import trees
from talos_stacks.core.trees import once_per_object


@once_per_object
def copy_of(values: list[object], *, count: int = 1) -> list[object]:
    return values * count


def test_same_object_and_keywords_reuse_the_result() -> None:
    values: list[object] = [1]
    assert copy_of(values, count=2) is copy_of(values, count=2)
    assert copy_of(values, count=3) == [1, 1, 1]


def test_equal_objects_get_their_own_results() -> None:
    assert [repr(copy_of([value])) for value in (1, True, 1.0)] == ["[1]", "[True]", "[1.0]"]


def test_reused_memory_never_returns_an_earlier_result() -> None:
    """Python gives each of these lists the id of the previous one, unless that is still referenced."""
    numbers = range(2 * trees._MAX_RESULTS + 10)
    assert [copy_of([number])[0] for number in numbers] == list(numbers)
