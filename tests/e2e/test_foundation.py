"""A foundation on a simulated Scaleway: creation, rotation of its database password, and destruction."""

import hashlib
import json
from collections.abc import Callable, Iterator

import pytest

from tests.e2e.support.killing import Progress, kill_when, recover, state_file
from tests.e2e.support.rehearsal import Rehearsal, kind_and_name

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]
USER = "User app"


@pytest.fixture(scope="module")
def foundation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    with Rehearsal(tmp_path_factory.mktemp("foundation"), "staging-foundation").deployed() as rehearsal:
        yield rehearsal


def password_in_state(foundation: Rehearsal) -> str:
    (password,) = (
        resource for resource in foundation.state(show_secrets=True) if resource["type"].endswith(":Password")
    )
    value = password["outputs"]["value"]
    return str(json.loads(value["plaintext"]))


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def digests_at_scaleway(foundation: Rehearsal) -> tuple[str, list[str]]:
    """Return the digests of the database user's password and of the passwords in Secret Manager."""
    resources = json.loads((foundation.run.folder / "scaleway.json").read_text())["things"].values()
    (user,) = (resource["password"] for resource in resources if resource["kind"] == "database user")
    return user, [resource["data"] for resource in resources if resource["kind"] == "secret version"]


def set_password_version(foundation: Rehearsal, version: int) -> None:
    foundation.config["talos-stacks:foundation"]["database"]["password"]["version"] = version
    foundation.save()


def after_user_update() -> Callable[[Progress], bool]:
    """Return a kill condition that holds once the update of the database user is in the state."""
    while_pending: list[Progress] = []

    def is_reached(progress: Progress) -> bool:
        if USER in progress.pending:
            while_pending.append(progress)
        return bool(while_pending) and USER not in progress.pending

    return is_reached


def test_second_preview_is_empty(foundation: Rehearsal) -> None:
    assert foundation.steps() == {}


def test_password_rotation_killed_between_user_and_secret_resumes(foundation: Rehearsal) -> None:
    before = password_in_state(foundation)
    set_password_version(foundation, 2)
    output = foundation.pulumi("preview", "--diff", "--non-interactive")
    assert kill_when(foundation, after_user_update())
    user, secret = digests_at_scaleway(foundation)
    assert user not in secret, "the kill came too late"
    recover(foundation)
    output += foundation.up()
    current = password_in_state(foundation)
    assert user == digest(current) and current != before, "the user must keep the password from before the kill"
    assert digests_at_scaleway(foundation) == (user, [user])
    output += "".join(text for _, text in foundation.text_files()) + state_file(foundation).read_text()
    output += json.dumps(foundation.outputs(secrets=True))
    assert before not in output and current not in output, "the password must be readable only with the stack's key"


def test_password_rotation_updates_user_and_secret_in_one_update(foundation: Rehearsal) -> None:
    before, _ = digests_at_scaleway(foundation)
    set_password_version(foundation, 3)
    foundation.up()
    user, secret = digests_at_scaleway(foundation)
    assert secret == [user] and user != before


def test_destroy_keeps_data_resources_and_up_recreates_the_rest(foundation: Rehearsal) -> None:
    foundation.cli("destroy", "--yes")
    remaining = {kind_and_name(resource["urn"]) for resource in foundation.state()}
    assert {"Instance instance", "Bucket uploads", "PrivateNetwork network", "Version password"} <= remaining
    assert not {"Guard guard", "GatewayNetwork gateway", "Namespace registry", "Secret session-key"} & remaining
    set_password_version(foundation, 4)
    foundation.up()
    current = digest(password_in_state(foundation))
    assert digests_at_scaleway(foundation) == (current, [current])
    assert remaining < {kind_and_name(resource["urn"]) for resource in foundation.state()}
