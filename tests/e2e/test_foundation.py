"""A foundation on a simulated Scaleway: its parts, its password that moves in two places, and its end."""

import hashlib
import json
import sys
from collections.abc import Callable, Iterator

import pytest

from tests.e2e.support.killing import Seen, kill_when, recover, state_file
from tests.e2e.support.rehearsal import Rehearsal, name_of

pytestmark = pytest.mark.stack
USER = "User app"


@pytest.fixture(scope="module")
def foundation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    with Rehearsal(tmp_path_factory.mktemp("foundation"), "staging-foundation").living() as rehearsal:
        yield rehearsal


def password(foundation: Rehearsal) -> str:
    """Return the password that the state has."""
    (found,) = (each for each in foundation.state(show_secrets=True) if each["type"].endswith(":Password"))
    value = found["outputs"]["value"]
    return str(json.loads(value["plaintext"]))


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def at_scaleway(foundation: Rehearsal) -> tuple[str, list[str]]:
    """Return the digests of the password that the user has, and of those that the secret has."""
    things = json.loads((foundation.run.folder / "scaleway.json").read_text())["things"].values()
    (user,) = (each["password"] for each in things if each["kind"] == "database user")
    return user, [each["data"] for each in things if each["kind"] == "secret version"]


def wanted(foundation: Rehearsal, version: int) -> None:
    foundation.config["talos-stacks:foundation"]["database"]["password"]["version"] = version
    foundation.save()


def after_the_user() -> Callable[[Seen], bool]:
    """Return what holds from the moment at which the user's change is on record."""
    under_way: list[Seen] = []

    def now(seen: Seen) -> bool:
        if USER in seen.pending:
            under_way.append(seen)
        return bool(under_way) and USER not in seen.pending

    return now


def test_another_run_changes_nothing(foundation: Rehearsal) -> None:
    assert foundation.steps() == {}


def test_a_new_version_is_a_new_password_for_the_user_and_then_in_the_secret_though_the_run_is_killed_between(
    foundation: Rehearsal,
) -> None:
    before = password(foundation)
    wanted(foundation, 2)
    printed = foundation.pulumi("preview", "--diff", "--non-interactive")
    assert kill_when(foundation, after_the_user())
    user, secret = at_scaleway(foundation)
    assert user not in secret, "it was killed too late"
    recover(foundation)
    printed += foundation.up()
    now = password(foundation)
    assert user == digest(now) and now != before, "the user keeps the password that it got"
    assert at_scaleway(foundation) == (user, [user])
    printed += "".join(text for _, text in foundation.printed()) + state_file(foundation).read_text()
    printed += json.dumps(foundation.outputs(secrets=True))
    assert before not in printed and now not in printed, "nobody reads it without the key of the stack"


def test_one_run_brings_a_new_password_to_both_sides(foundation: Rehearsal) -> None:
    before, _ = at_scaleway(foundation)
    wanted(foundation, 3)
    foundation.up()
    user, secret = at_scaleway(foundation)
    assert secret == [user] and user != before


def test_what_holds_data_stays_with_what_it_needs_and_the_rest_is_made_anew(foundation: Rehearsal) -> None:
    foundation.command(sys.executable, "-m", "talos_stacks.cli", "destroy", "--stack", foundation.stack, "--yes")
    left = {name_of(each["urn"]) for each in foundation.state()}
    assert {"Instance instance", "Bucket uploads", "PrivateNetwork network", "Version password"} <= left
    assert not {"Guard guard", "GatewayNetwork gateway", "Namespace registry", "Secret session-key"} & left
    wanted(foundation, 4)
    foundation.up()
    now = digest(password(foundation))
    assert at_scaleway(foundation) == (now, [now])
    assert left < {name_of(each["urn"]) for each in foundation.state()}
