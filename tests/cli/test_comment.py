"""What a pipeline says: one comment for each stack, one issue for each title."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from tests.cli.hosts import TOKEN, Api, serving


@pytest.fixture
def api() -> Iterator[Api]:
    with serving() as found:
        yield found


@pytest.fixture(params=["github", "gitlab"])
def pipeline(request: pytest.FixtureRequest, api: Api, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """The variables of a job that runs for the merge request 3."""
    event = tmp_path / "event.json"
    event.write_text(json.dumps({"pull_request": {"number": 3}}))
    variables = {"github": api.github(str(event)), "gitlab": api.gitlab()}
    for names in variables.values():
        for name in names:
            monkeypatch.delenv(name, raising=False)
    for name, value in variables[str(request.param)].items():
        monkeypatch.setenv(name, value)
    return str(request.param)


def written(tmp_path: Path, text: str) -> str:
    file = tmp_path / "text.md"
    file.write_text(text)
    return str(file)


def test_a_comment_takes_the_place_of_the_one_before(pipeline: str, api: Api, tmp_path: Path) -> None:
    for text in ("<!-- prod -->\none", "<!-- prod -->\ntwo"):
        assert main(["comment", written(tmp_path, text)]) == 0
    path = {"github": "/repos/we/clusters/issues/3/comments", "gitlab": "/projects/12/merge_requests/3/notes"}[pipeline]
    assert [each["body"] for each in api.texts[path]] == ["<!-- prod -->\ntwo"]
    one = {"github": ("PATCH", "/repos/we/clusters/issues/comments/7"), "gitlab": ("PUT", f"{path}/7")}[pipeline]
    assert api.calls == [("GET", path), ("POST", path), ("GET", path), one]
    assert api.tokens == {TOKEN}


def test_an_issue_is_there_as_long_as_there_is_something_to_say(pipeline: str, api: Api, tmp_path: Path) -> None:
    for text in ("one drifts", "two drift", ""):
        assert main(["comment", written(tmp_path, text), "--issue", "Drift of prod"]) == 0
    ((issue,),) = api.texts.values()
    body = {"github": "body", "gitlab": "description"}[pipeline]
    assert (issue["title"], issue[body]) == ("Drift of prod", "two drift")
    assert (issue["state"], issue["state_event"]) == ("closed", "close")  # each host reads its own


def test_what_a_job_lacks_is_named_and_the_token_never_shown(
    pipeline: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    name = {"github": "GITHUB_API_URL", "gitlab": "CI_API_V4_URL"}[pipeline]
    monkeypatch.setenv(name, "http://127.0.0.1:1")
    assert main(["comment", written(tmp_path, "text")]) == 1
    said = capsys.readouterr().err
    assert "does not answer: ConnectError" in said and TOKEN not in said
    monkeypatch.delenv(name)
    assert main(["comment", written(tmp_path, "text")]) == 1
    assert f"{name} is not set in this job" in capsys.readouterr().err
