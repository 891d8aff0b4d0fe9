"""URL parsing and formatting, which must match Go's net/url."""

import pytest

from talos_stacks.machinery.go_formats import parse_go_url

NORMALIZED = {
    "https://x/a b": "https://x/a%20b",
    "https://x/ä": "https://x/%C3%A4",
    "https://ü.example/": "https://%C3%BC.example/",
    "https://x/a%2Fb": "https://x/a%2Fb",
    "https://x/a%2fb c": "https://x/a/b%20c",
    "https://x/?q=ä#f g": "https://x/?q=ä#f%20g",
    "https://u:p%20w@x": "https://u:p%20w@x",
    "HTTPS://X/A": "https://X/A",
    "https://[fe80::1%25eth0]:1/": "https://[fe80::1%25eth0]:1/",
    "https://x?": "https://x?",
    "mailto:a@b": "mailto:a@b",
    "file:///x": "file:///x",
    "https:/a": "https:/a",
    "a b": "a%20b",
    "x/a:b": "x/a:b",
}
INVALID = ["https://x/%zz", "http://x:y", "https://u:p w@x/", "https://%41/", "https://[::1", ":a", "http://a:1:2"]


@pytest.mark.parametrize(("text", "written"), NORMALIZED.items())
def test_url_is_formatted_as_in_go(text: str, written: str) -> None:
    assert parse_go_url(text).text == written
    assert parse_go_url(written).text == written


@pytest.mark.parametrize("text", INVALID)
def test_url_that_go_cannot_parse_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="a URL"):
        parse_go_url(text)


def test_merge_prefers_parts_of_the_later_url() -> None:
    assert parse_go_url("https://x:1/a?b#c").merged(parse_go_url("http://y/d")).text == "http://y/d?b#c"
