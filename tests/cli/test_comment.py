"""`talos-stacks comment`: one comment per stack, and one issue per title."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from tests.cli.hosts import TOKEN, Api, serving


@pytest.fixture
def api() -> Iterator[Api]:
    with serving() as server:
        yield server


@pytest.fixture(params=["github", "gitlab"])
def pipeline(request: pytest.FixtureRequest, api: Api, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Set the variables of a CI job for merge request 3."""
    event = tmp_path / "event.json"
    event.write_text(json.dumps({"pull_request": {"number": 3}}))
    variables = {"github": api.github(str(event)), "gitlab": api.gitlab()}
    for names in variables.values():
        for name in names:
            monkeypatch.delenv(name, raising=False)
    for name, value in variables[str(request.param)].items():
        monkeypatch.setenv(name, value)
    return str(request.param)


def write_text(tmp_path: Path, text: str) -> str:
    file = tmp_path / "text.md"
    file.write_text(text)
    return str(file)


def test_second_comment_updates_the_first(pipeline: str, api: Api, tmp_path: Path) -> None:
    for text in ("<!-- prod -->\none", "<!-- prod -->\ntwo"):
        assert main(["comment", write_text(tmp_path, text)]) == 0
    path = {"github": "/repos/we/clusters/issues/3/comments", "gitlab": "/projects/12/merge_requests/3/notes"}[pipeline]
    assert [item["body"] for item in api.texts[path]] == ["<!-- prod -->\ntwo"]
    update = {"github": ("PATCH", "/repos/we/clusters/issues/comments/7"), "gitlab": ("PUT", f"{path}/7")}[pipeline]
    assert api.calls == [("GET", path), ("POST", path), ("GET", path), update]
    assert api.tokens == {TOKEN}


def test_issue_is_created_updated_and_closed(pipeline: str, api: Api, tmp_path: Path) -> None:
    for text in ("one drifts", "two drift", ""):
        assert main(["comment", write_text(tmp_path, text), "--issue", "Drift of prod"]) == 0
    ((issue,),) = api.texts.values()
    body = {"github": "body", "gitlab": "description"}[pipeline]
    assert (issue["title"], issue[body]) == ("Drift of prod", "two drift")
    assert (issue["state"], issue["state_event"]) == ("closed", "close")  # each host reads its own


def test_errors_name_the_cause_but_never_the_token(
    pipeline: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    name = {"github": "GITHUB_API_URL", "gitlab": "CI_API_V4_URL"}[pipeline]
    monkeypatch.setenv(name, "http://127.0.0.1:1")
    assert main(["comment", write_text(tmp_path, "text")]) == 1
    err = capsys.readouterr().err
    assert "cannot reach http://127.0.0.1:1: ConnectError" in err and TOKEN not in err
    monkeypatch.delenv(name)
    assert main(["comment", write_text(tmp_path, "text")]) == 1
    assert f"{name} is not set in this job" in capsys.readouterr().err
