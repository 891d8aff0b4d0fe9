"""The journal is ordered, flushed after every entry, and free of secrets."""

import base64
import json
from pathlib import Path

from talos_stacks.core.secrets.formats import redact_keys
from talos_stacks.simulator.journal import Journal, Reader

BODY = "MC4CAQAwBQYDK2VwBCIEIJ0123456789abcdefghijklmnopqrstuvwxyzABCDEF"
KEY = f"-----BEGIN ED25519 PRIVATE KEY-----\n{BODY}\n-----END"


def lines(journal: Journal) -> list[dict[str, object]]:
    return [json.loads(line) for line in journal.path.read_text().splitlines()]


def test_entries_are_written_in_order_and_flushed(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "run" / "journal.jsonl")
    journal.record("boot", "a", version="v1.13.9")
    journal.record("boot", "b")
    assert [(entry["n"], entry["machine"], entry["event"]) for entry in lines(journal)] == [
        (0, "a", "boot"),
        (1, "b", "boot"),
    ]
    assert lines(journal)[0]["version"] == "v1.13.9"
    assert (journal.path.stat().st_mode & 0o777) == 0o600


def test_known_secret_is_redacted_and_reported(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal.jsonl")
    journal.add_secrets(["abcdef.0123456789abcdef"])
    journal.record("call", "a", error="token abcdef.0123456789abcdef is wrong")
    assert "0123456789abcdef" not in journal.path.read_text()
    assert journal.violations()[0]["invariant"] == "secret in a log"
    assert journal.violations()[0]["machine"] == "a"


def test_private_key_is_redacted_in_plaintext_and_base64(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal.jsonl")
    journal.record("call", "a", error=KEY)
    journal.record("call", "a", error=base64.b64encode(KEY.encode()).decode())
    assert "MC4CAQAw" not in journal.path.read_text()
    assert "LS0tLS1CRUdJTi" not in journal.path.read_text()
    assert len(journal.violations()) == 2


def test_truncated_and_nested_keys_are_redacted(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal.jsonl")
    journal.record("call", "a", tried=[{"with": KEY[:60]}, 7], path=tmp_path)
    assert "MC4CAQAw" not in journal.path.read_text()
    assert lines(journal)[0]["tried"] == [{"with": "[redacted]"}, 7]


def test_key_lines_are_redacted_without_pem_header(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal.jsonl")
    journal.add_secrets([base64.b64encode(KEY.encode()).decode()])
    journal.record(
        "call", output=["so: MC4CAQAwBQYDK2VwBCIEIJ0123456789abcdefghijklmnopqrstuvwxyzABCDEF", "nothing of interest"]
    )
    assert lines(journal)[0]["output"] == ["so: [redacted]", "nothing of interest"]


def test_entries_after_close_are_dropped(tmp_path: Path) -> None:
    with Journal(tmp_path / "journal.jsonl") as journal:
        journal.record("boot", "a")
    journal.record("boot", "b")
    assert len(lines(journal)) == 1


def test_reader_waits_for_the_end_of_a_line(tmp_path: Path) -> None:
    reader = Reader(path := tmp_path / "journal.jsonl")
    assert reader.read() == []
    path.write_text('{"n": 0}\n{"n"')
    assert reader.read() == [{"n": 0}]
    path.write_text('{"n": 0}\n{"n": 1}\n')
    assert reader.read() == [{"n": 1}]


def test_key_is_redacted_line_by_line() -> None:
    begin, body, _ = KEY.splitlines()
    lines = [f"error: {begin}", f"    {body[:64]}", "    AbC0==", "    39 unchanged"]
    assert list(map(redact_keys, lines)) == [
        "error: [redacted]",
        "    [redacted]",
        "    [redacted]",
        "    39 unchanged",
    ]
