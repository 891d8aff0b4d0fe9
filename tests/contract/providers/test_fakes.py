"""The fake providers answer as the real plugins did, and the recordings cover all that the program declares."""

from fnmatch import fnmatchcase
from importlib import import_module

import pytest
from google.protobuf.json_format import MessageToDict

from talos_stacks.state import urn_type
from tests.components.mocked import requests
from tests.components.platforms.sites import KINDS, Site
from tests.contract.providers import recordings
from tests.contract.providers.replay import Replay, leaves, revealed, short_type, without_indexes

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("name", KINDS)]


def platform_of(name):
    return import_module(f"{__package__}.{name}")


def recorded_calls(name):
    calls = (call for scenario in recordings.scenarios(name) for call in recordings.load(name, scenario))
    return [call for call in calls if "urn" in call]


def input_paths(token, inputs):
    return {f"{short_type(token)}.{without_indexes(path)}" for path in leaves(revealed(inputs), exact=True)}


def test_fake_answers_as_the_real_plugin(name, tmp_path):
    platform, unexplained, used = platform_of(name), {}, set()
    for scenario in recordings.scenarios(name):
        (tmp_path / scenario).mkdir()
        for mismatch in Replay(name, platform, scenario, tmp_path / scenario).mismatches():
            key = f"{mismatch.operation} {mismatch.path}"
            accepted = {entry for entry in platform.DIFFERENCES if entry == mismatch.path or fnmatchcase(key, entry)}
            used |= accepted
            if not accepted:
                unexplained.setdefault(key, f"real {mismatch.real!r}, fake {mismatch.fake!r} ({mismatch.location})")
    assert not unexplained, "\n".join(f"{key}: {text}" for key, text in unexplained.items())
    assert platform.DIFFERENCES.keys() - used == set()


def test_every_operation_of_every_resource_type_is_recorded(name, tmp_path):
    types = Site(name, tmp_path).provider().resources.keys() - platform_of(name).UNDECLARED
    required = {(token, operation) for token in types for operation in ("Check", "Create", "Read", "Diff", "Import")}
    recorded = {(urn_type(call["urn"]), recordings.operation(call)) for call in recorded_calls(name)}
    assert sorted(required - recorded) == []


def test_real_plugin_has_applied_every_input_that_the_program_sets(name):
    platform, declared, applied = platform_of(name), set(), set()
    for arguments in platform.stacks():
        for request in requests(**arguments, preview=True).values():
            if request.type.startswith(f"{platform.PACKAGE}:"):
                declared |= input_paths(request.type, MessageToDict(request.object))
    for call in recorded_calls(name):
        if call["method"] in ("Create", "Update") and "response" in call:
            request = call["request"]
            applied |= input_paths(urn_type(call["urn"]), request.get("news") or request["properties"])
    assert declared and sorted(declared - applied) == sorted(getattr(platform, "UNRECORDED", ()))
