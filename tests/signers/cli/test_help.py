"""Tests that the help of every `quorate-signer` command is complete and fits a terminal of 80 columns."""

import re
from collections.abc import Iterator

import click
import pytest
from click.testing import CliRunner

from signers.cli import main
from signers.cli.commands import HELP_SECTIONS

# Click uses 78 of a terminal's 80 columns.
WIDTH = 78


def walk(
    command: click.Command, path: tuple[str, ...] = ()
) -> Iterator[tuple[tuple[str, ...], click.Command]]:
    yield path, command
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            subcommand = command.get_command(context, name)
            assert subcommand is not None
            yield from walk(subcommand, (*path, name))


COMMANDS = dict(walk(main))


def help_of(path: tuple[str, ...]) -> str:
    result = CliRunner().invoke(main, [*path, "--help"], terminal_width=WIDTH)
    assert result.exit_code == 0, result.output
    return result.output


def test_every_command_is_listed_under_exactly_one_task_heading() -> None:
    listed = [name for names in HELP_SECTIONS.values() for name in names]
    assert sorted(listed) == main.list_commands(click.Context(main))
    for heading, names in HELP_SECTIONS.items():
        section = help_of(()).partition(f"\n{heading}:\n")[2].partition("\n\n")[0]
        assert tuple(line.split()[0] for line in section.splitlines()) == names


def test_every_summary_is_a_whole_sentence_on_one_line() -> None:
    for path, command in COMMANDS.items():
        if path:
            summary = (command.help or "").partition("\n")[0]
            assert re.fullmatch(r"[A-Z].*[^.]\.", summary), path
            assert re.search(rf"^  {path[-1]} +{re.escape(summary)}$", help_of(path[:-1]), re.MULTILINE), path


@pytest.mark.parametrize("path", COMMANDS, ids=lambda path: "-".join(path) or "main")
def test_every_option_and_argument_has_help_without_rule_numbers(path: tuple[str, ...]) -> None:
    for parameter in COMMANDS[path].params:
        assert re.fullmatch(r"[A-Z].*\.", getattr(parameter, "help", None) or ""), parameter.name
    assert not re.search(r"\b[RPAN]\d+\b", help_of(path))
