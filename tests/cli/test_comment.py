"""`talos-stacks comment`: one comment per stack, and one issue per title."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from tests.cli.hosts import OTHER_USER, OWN_USER, TOKEN, Api, serving

COMMENTS = {"github": "/repos/we/clusters/issues/3/comments", "gitlab": "/projects/12/merge_requests/3/notes"}
ISSUES = {"github": "/repos/we/clusters/issues", "gitlab": "/projects/12/issues"}
BODY = {"github": "body", "gitlab": "description"}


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
    path = COMMENTS[pipeline]
    assert [item["body"] for item in api.texts[path]] == ["<!-- prod -->\ntwo"]
    update = {"github": ("PATCH", "/repos/we/clusters/issues/comments/7"), "gitlab": ("PUT", f"{path}/7")}[pipeline]
    user = [("GET", "/user"), *([("POST", "/graphql")] if pipeline == "github" else [])]
    assert api.calls == [*user, ("GET", path), ("POST", path), *user, ("GET", path), update]
    assert api.tokens == {TOKEN}


def test_issue_is_created_updated_and_closed(pipeline: str, api: Api, tmp_path: Path) -> None:
    for text in ("one drifts", "two drift", ""):
        assert main(["comment", write_text(tmp_path, text), "--issue", "Drift of prod"]) == 0
    ((issue,),) = api.texts.values()
    assert (issue["title"], issue[BODY[pipeline]]) == ("Drift of prod", "two drift")
    assert (issue["state"], issue["state_event"]) == ("closed", "close")  # each host reads its own


def test_only_the_tokens_own_comment_is_updated_among_many_others(pipeline, api, tmp_path):
    def add_others():
        for number in range(150):
            is_hidden = pipeline == "gitlab" and number % 7 == 0
            api.add(COMMENTS[pipeline], OTHER_USER if number else None, body="<!-- prod -->\nfake", internal=is_hidden)

    add_others()
    assert main(["comment", write_text(tmp_path, "<!-- prod -->\none")]) == 0
    add_others()
    assert main(["comment", write_text(tmp_path, "<!-- prod -->\ntwo")]) == 0
    bodies = [item["body"].removeprefix("<!-- prod -->\n") for item in api.texts[COMMENTS[pipeline]]]
    assert bodies == [*["fake"] * 150, "two", *["fake"] * 150]


def test_issue_of_another_author_is_neither_updated_nor_closed(pipeline, api, tmp_path):
    others = [api.add(ISSUES[pipeline], OTHER_USER, title="Drift of prod")]
    if pipeline == "github":
        others.append(api.add(ISSUES[pipeline], OWN_USER, title="Drift of prod", pull_request={}))
    for text in ("", "one drifts", "two drift", ""):
        assert main(["comment", write_text(tmp_path, text), "--issue", "Drift of prod"]) == 0
        others += [api.add(ISSUES[pipeline], OTHER_USER, title="Drift of prod") for _ in range(60)]
    assert not [item for item in others if BODY[pipeline] in item or "state" in item]
    (own,) = (item for item in api.texts[ISSUES[pipeline]] if item not in others)
    assert (own[BODY[pipeline]], own["state"]) == ("two drift", "closed")


def test_each_own_comment_with_exactly_this_first_line_is_updated(pipeline, api, tmp_path):
    own = [api.add(COMMENTS[pipeline], OWN_USER, body=body) for body in ("prod-2\nold", "prod\r\nold", "prod\nold")]
    assert main(["comment", write_text(tmp_path, "prod\nnew")]) == 0
    assert [item["body"] for item in own] == ["prod-2\nold", "prod\nnew", "prod\nnew"]


@pytest.mark.parametrize("pipeline", ["github"], indirect=True)
def test_nothing_is_written_if_the_tokens_user_is_unknown(pipeline, api, tmp_path, capsys):
    api.viewer = {"data": None, "errors": [{"message": "API rate limit exceeded"}]}
    assert main(["comment", write_text(tmp_path, "text")]) == 1
    assert api.texts == {} and "rate limit exceeded" in capsys.readouterr().err


@pytest.mark.parametrize("pipeline", ["github"], indirect=True)
def test_jobs_token_finds_its_comment_without_graphql(pipeline, api, tmp_path):
    api.viewer = None
    comments = [api.add(COMMENTS[pipeline], user, body="prod\nold") for user in (OTHER_USER, OWN_USER)]
    assert main(["comment", write_text(tmp_path, "prod\nnew")]) == 0
    assert [item["body"] for item in comments] == ["prod\nold", "prod\nnew"]


@pytest.mark.parametrize("options", [[], ["--issue", "Drift of prod"]])
def test_text_over_the_hosts_limit_is_printed_whole_and_replaces_the_earlier_one_with_a_notice(
    options, pipeline, api, tmp_path, capsys
):
    text = "<!-- prod -->\n" + "- a node\n" * {"github": 8_000, "gitlab": 120_000}[pipeline]
    assert main(["comment", write_text(tmp_path, "<!-- prod -->\nerases nothing"), *options]) == 0
    assert main(["comment", write_text(tmp_path, text), *options]) == 1
    ((item,),) = api.texts.values()
    body = item[BODY[pipeline] if options else "body"]
    assert body.startswith("<!-- prod -->\n\n**This text is too long") and "a node" not in body
    assert text in capsys.readouterr().out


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
