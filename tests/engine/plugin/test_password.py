"""Generated passwords meet Scaleway's requirements."""

from talos_stacks.engine.plugin.resources.cluster import new_password


def test_passwords_are_unique_and_have_every_character_class() -> None:
    passwords = {new_password() for _ in range(100)}
    assert len(passwords) == 100 and {len(password) for password in passwords} == {32}
    for is_in_class in (str.islower, str.isupper, str.isdigit, lambda character: character in "!*"):
        assert all(any(map(is_in_class, password)) for password in passwords)
