"""The environment file: shells read the same values that were written, and other values are rejected."""

import json
import stat
import subprocess
import sys

import pytest

from quorate.setup.environment_file import EnvironmentFileError, parse, read, set_variables, write

VALUES = {
    "PLAIN": "postgresql://quorate:p%40ss@[::1]:5432/quorate?sslmode=verify-full",
    "EMPTY": "",
    "SPACES": " two  words ",
    "SHELL": "$HOME `id` $(id) ; & | < > * ~ # !x",
    "QUOTES": """it's "so" \\" \\n \\\\""",
    "LETTERS": "Größe 値",
}
DUMP = "import json, os; print(json.dumps(dict(os.environ)))"


def source_in_shell(path):
    script = 'set -a; . "$1"; exec "$2" -c "$3"'
    command = ["sh", "-c", script, "sh", str(path), sys.executable, DUMP]
    return json.loads(subprocess.run(command, capture_output=True, check=True, text=True, env={}).stdout)


def test_the_parser_and_a_shell_read_back_the_values_that_were_written(tmp_path):
    path = tmp_path / "new" / "site.env"
    write(path, set_variables("# The coordinator.\n", VALUES))
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert read(path) == VALUES
    environment = source_in_shell(path)
    assert {name: environment[name] for name in VALUES} == VALUES
    assert [file.name for file in path.parent.iterdir()] == ["site.env"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_a_file_in_another_encoding_is_refused_with_the_remedy(tmp_path, encoding):
    (path := tmp_path / "site.env").write_text('NAME="Größe"\n', encoding)
    with pytest.raises(EnvironmentFileError, match="as UTF-8"):
        read(path)


@pytest.mark.core
def test_setting_variables_preserves_all_other_lines():
    text = "# Ours.\nA=1\n\nB='old'\n# B=no\n"
    assert set_variables(text, {"B": "new", "C": "3"}) == "# Ours.\nA=1\n\nB=new\n# B=no\nC=3\n"
    assert set_variables("# A form feed\f or \u2028 ends no line.\n", {}).count("\n") == 1
    assert set_variables("", {"A": "1"}) == "A=1\n"


@pytest.mark.core
@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("A=1\nexport B=2", "line 2: the line must have the form NAME=VALUE"),
        ("A = 1", "line 1: the line must have the form NAME=VALUE"),
        ("A=1\nA=2", "line 2: A is set more than once"),
        ("A=top$secret", "line 1: A must be in 'single quotes'"),
        ("A=top secret", "line 1: A must be in 'single quotes'"),
        ('A="top$secret"', "line 1: A must be in 'single quotes'"),
        ("A='top'secret", "line 1: A must be in 'single quotes'"),
        ("A=top#secret", "line 1: A must be in 'single quotes'"),
    ],
)
def test_ambiguous_syntax_is_refused_without_showing_the_value(text, words):
    with pytest.raises(EnvironmentFileError, match=words) as caught:
        parse(text, "site.env")
    assert "secret" not in str(caught.value)


def test_a_value_of_several_lines_is_refused():
    with pytest.raises(EnvironmentFileError, match="KEY must be one line"):
        set_variables("", {"KEY": "a\nB=2"})


@pytest.mark.core
def test_errors_name_the_file(tmp_path):
    with pytest.raises(EnvironmentFileError, match=r"Cannot read .*gone\.env: No such file"):
        read(tmp_path / "gone.env")
    (tmp_path / "file").write_text("")
    with pytest.raises(EnvironmentFileError, match="Cannot write"):
        write(tmp_path / "file" / "site.env", "")
