"""Generated passwords meet Scaleway's requirements."""

from unittest.mock import Mock

from talos_stacks.engine.plugin.resources.cluster import PasswordResource, new_password


def test_passwords_are_unique_and_have_every_character_class() -> None:
    passwords = {new_password() for _ in range(100)}
    assert len(passwords) == 100 and {len(password) for password in passwords} == {32}
    for is_in_class in (str.islower, str.isupper, str.isdigit, lambda character: character in "!*"):
        assert all(any(map(is_in_class, password)) for password in passwords)


async def test_password_changes_exactly_with_its_version() -> None:
    password = PasswordResource()
    state = {"version": 1, **await password.create({"version": 1}, Mock())}
    assert [password.diff(state, {"version": version}).changes for version in (1, 2)] == [False, True]
    assert (await password.update(state, {"version": 2}, Mock()))["value"] != state["value"]
