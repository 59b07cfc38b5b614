"""Changes of one rule or of the version in policy.toml, which leave every other byte as it is."""

import json
import re
import secrets
import tomllib
from pathlib import Path
from typing import Any

from signers.checks.rules.local_policy import LocalPolicy, load_policy, parse_policy
from signers.checks.rules.toml_file import MAX_FILE_BYTES
from signers.errors import NodeError
from signers.input_files import read_file
from signers.platforms import files
from signers.store.engine.encryption import write_new_private_file
from wire.user_input import read_text

RuleTable = dict[str, Any]
_MARK = "# This rule was made on the node's page."
_VERSION = re.compile(r"""version["']?[ \t]*=[ \t]*(\+?\w+)""")
_HEADER = r"""[ \t]*\[\[[ \t]*["']?rule["']?[ \t]*\]\]"""
# The comments directly above a rule belong to that rule.
_RULE_START = re.compile(rf"^(?:[ \t]*#.*\n)*{_HEADER}", re.MULTILINE)
_LINE_WITHOUT_COMMENT = r"""(?:"(?:\\.|[^"\\\n])*"|'[^'\n]*'|[^#"'\n])*(?:\n|\Z)"""
_MARKED_RULE = re.compile(
    rf"^[ \t]*{re.escape(_MARK)}\s*+{_HEADER}(?:(?!{_HEADER}){_LINE_WITHOUT_COMMENT})*", re.MULTILINE
)


class RuleFile:
    """The text of a valid policy.toml, with its parsed `policy` and rule `tables`. Raises NodeError."""

    def __init__(self, path: Path, coordinator_url: str) -> None:
        load_policy(path, coordinator_url)
        self._path, self._url = path, coordinator_url
        self.text = self._read()
        self._document = _parse(self.text)
        self.policy = parse_policy(self._document, coordinator_url)
        self.tables: list[RuleTable] = self._document["rule"]
        self._spans: dict[int, tuple[int, int]] = {}
        for marked in _MARKED_RULE.finditer(self.text):
            position = len(re.findall(f"(?m)^{_HEADER}", self.text[: marked.start()]))
            if _parse(marked[0]) == {"rule": self.tables[position : position + 1]}:
                self._spans[position] = marked.span()

    def is_from_page(self, position: int) -> bool:
        """Return whether a rule has the page's mark, and no comment that could be lost, in any layout."""
        return position in self._spans

    def draft(self, position: int, rule: RuleTable | None, *, replaces: bool) -> tuple[str, LocalPolicy]:
        """Return the text and the policy after a rule is inserted, replaced, or with None removed."""
        tables, block = list(self.tables), self._format(rule) if rule else ""
        tables[position : position + replaces] = [rule] if rule else []
        if rule and tables.count(rule) > 1:
            raise NodeError("bad_rule", "you already have this rule")
        if replaces:
            start, end = self._spans[position]
            text = self.text[:start] + block + self.text[end:]
        elif later := list(_RULE_START.finditer(self.text))[position:]:
            text = self.text[: later[0].start()] + block + self.text[later[0].start() :]
        else:
            text = self.text + "\n" * (not self.text.endswith("\n")) + block
        expected = self._document | {"rule": tables}
        if len(text.encode()) > MAX_FILE_BYTES:
            raise NodeError(
                "bad_rule", f"policy.toml would exceed {MAX_FILE_BYTES >> 10} KiB: list fewer recipients"
            )
        if _parse(text) != expected:
            raise NodeError("bad_rule", "policy.toml is too unusual for this page: use an editor")
        return text, parse_policy(expected, self._url)

    def draft_upgrade(self) -> tuple[str, LocalPolicy]:
        """Return the text and the policy with the current version. Raises NodeError if a rule needs an edit.

        Only the holder can choose a requester or a limit, so nothing but the number changes.
        """
        if missing := self.policy.list_missing_safeguards():
            edits = ". ".join(map(" ".join, missing))
            raise NodeError("bad_rule", f"first edit policy.toml. {edits}")
        expected = self._document | {"version": LocalPolicy.LATEST}
        # A comment or a string can look like the entry, so the parser judges each candidate.
        for number in _VERSION.finditer(self.text):
            text = f"{self.text[: number.start(1)]}{LocalPolicy.LATEST}{self.text[number.end(1) :]}"
            if _parse(text) == expected:
                return text, parse_policy(expected, self._url)
        raise NodeError("bad_rule", f"policy.toml is unusual: write version = {LocalPolicy.LATEST} yourself")

    def save(self, text: str) -> None:
        """Replace the file atomically, unless it has changed. The running node may read it at any moment."""
        path = self._path.resolve()
        new = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
        write_new_private_file(new, text.encode())
        try:
            # An operator may have made the file read-only, which would not stop a rename.
            if path.exists():
                path.open("r+b").close()
            # The node could not read a private file of another user, such as root.
            if new.stat().st_uid != self._path.parent.stat().st_uid:
                raise NodeError("file_unwritable", f"run this as the user who owns {self._path.parent}")
            if self._read() != self.text:
                raise NodeError("rules_changed", "policy.toml has changed since it was shown: start again")
            new.replace(path)
            with path.open("r+b") as file:
                files.sync(file.fileno())
        except OSError as error:
            raise NodeError("file_unwritable", f"cannot write {path}: {error.strerror}") from None
        finally:
            new.unlink(missing_ok=True)

    def _read(self) -> str:
        if not self._path.exists():
            return f"version = {LocalPolicy.LATEST}\n"
        return read_file(self._path).decode(errors="replace")

    def _format(self, rule: RuleTable) -> str:
        lines = _MARK, "[[rule]]", *(f"{key} = {_format_value(value)}" for key, value in rule.items()), "", ""
        return ("\r\n" if "\r\n" in self.text else "\n").join(lines)


def _parse(text: str) -> dict[str, Any]:
    try:
        return {"rule": []} | tomllib.loads(read_text(text.encode()))
    except tomllib.TOMLDecodeError:
        return {}


def _format_value(value: object) -> str:
    # TOML writes strings, numbers and lists of them as JSON does.
    return json.dumps(value, ensure_ascii=False, separators=(", ", " = "))
