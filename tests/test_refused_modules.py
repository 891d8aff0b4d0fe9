"""Only a module that the proxy refuses lets CI skip a test."""

import pytest

from tests.refused_modules import is_refused

DOWNLOAD = "example.com/a@v1.0.0: reading https://proxy.example/example.com/a/@v/v1.0.0.zip"


def test_refusal_is_recognized():
    assert is_refused(f"{DOWNLOAD}: 403 Forbidden")


@pytest.mark.parametrize("error", [f"{DOWNLOAD}: 404 Not Found", f"{DOWNLOAD}: 503", "main.go:403: undefined: x"])
def test_wrong_pin_outage_and_compile_error_are_not_refusals(error):
    assert not is_refused(error)
