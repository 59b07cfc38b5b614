"""The generator of docs/reference/cli.md, which has the synopsis of every command.

    .venv-dev/bin/python -m tests.interface.cli_reference            print the page
    .venv-dev/bin/python -m tests.interface.cli_reference --update   write the page

It reads the commands' definitions instead of their `--help` output, which depends on the terminal's width and
on the version of Python.
"""

import argparse
import os
import re
from importlib import import_module

import click
import django
from django.core.management import BaseCommand, get_commands, load_command_class

from product import ROOT
from signers.cli.commands import HELP_SECTIONS

PAGE = ROOT / "docs" / "reference" / "cli.md"
CLICK_PROGRAMS = {
    "quorate": ("quorate.cli", "main"),
    "quorate setup": ("quorate.setup.__main__", "setup"),
    "quorate-signer": ("signers.cli", "main"),
}
INTRODUCTION = """\
<!-- Generated from the code. To update it, run: python -m tests.interface.cli_reference --update -->

# Command line reference (CLI)

This page lists every command with its arguments and options. **Run a command with `--help`** for their
meanings, defaults and warnings."""
SIGNER = """\
`quorate signer`, and `bin/signer` in a checkout, are the same program. Its own options, such as `--state`, go
before the subcommand. `DIR` is the node's folder. A failed command prints `error: CODE: reason`. It exits
with status 3 if it could not reach the coordinator, 2 if the command line is wrong, and 1 otherwise."""
MANAGE = """\
`quorate manage [--env FILE] COMMAND` runs the following commands, and Django's own, such as `showmigrations`.
`--env` names the environment file. The default is `$QUORATE_ENV_FILE`, or else `/etc/quorate/site.env`."""
# These subcommands of `quorate` only start a program that has its own section.
OWN_SECTION = ("quorate setup", "quorate manage")


def escape(text):
    """Return the text as one line of Markdown."""
    parts = " ".join(text.split()).split("`")
    parts[::2] = (re.sub(r"[*\[\]]", r"\\\g<0>", part).replace("<", "&lt;") for part in parts[::2])
    return "`".join(parts)


def entry(name, usage, description):
    """Return the list item of one command: its synopsis and the first sentence of its help.

    A group's sentence covers its subcommands, whose own sentences mostly repeat their names.
    """
    synopsis = f"* `{' '.join((name, *usage))}`"
    if len(name.removeprefix("quorate ").split()) > 2:
        return synopsis
    sentence = re.split(r"\.(?: |$)", escape(description))[0]
    return f"{synopsis}<br>\n  {sentence[0].upper()}{sentence[1:]}."


def option_usage(flags, value, required):
    usage = f"{'|'.join(flags)} {value}".strip()
    return usage if required else f"[{usage}]"


def click_usage(parameter, context):
    if isinstance(parameter, click.Argument):
        return parameter.make_metavar(context)
    if isinstance(parameter.type, click.Choice):
        value = "|".join(parameter.type.choices)
    else:
        value = "" if parameter.is_flag else parameter.make_metavar(context).removesuffix(" RANGE")
    usage = option_usage((*parameter.opts, *parameter.secondary_opts), value, parameter.required)
    return f"{usage}..." if parameter.multiple else usage


def click_entry(name, command):
    context = click.Context(command)
    usage = [click_usage(each, context) for each in command.params if not getattr(each, "hidden", False)]
    if isinstance(command, click.Group):
        usage.append("COMMAND")
    return entry(name, usage, command.help)


def click_entries(name, command):
    yield click_entry(name, command)
    if isinstance(command, click.Group):
        yield from subcommand_entries(name, command, sorted(command.list_commands(click.Context(command))))


def subcommand_entries(name, group, subcommands):
    for sub in subcommands:
        if f"{name} {sub}" not in OWN_SECTION:
            yield from click_entries(f"{name} {sub}", group.get_command(click.Context(group), sub))


def click_blocks(name, program):
    """Yield the Markdown blocks of one program. The signer's commands are grouped as in its `--help`."""
    yield f"## {name}"
    if name != "quorate-signer":
        yield "\n".join(click_entries(name, program))
        return
    yield click_entry(name, program)
    yield SIGNER
    for task, subcommands in HELP_SECTIONS.items():
        yield f"### {task}"
        yield "\n".join(subcommand_entries(name, program, subcommands))


def argparse_usage(action):
    if isinstance(action, argparse._SubParsersAction):
        return "COMMAND"
    value = "|".join(action.choices or ()) or action.metavar or action.dest.upper()
    return option_usage(action.option_strings, "" if action.nargs == 0 else value, action.required)


def argparse_entries(name, parser, description, inherited):
    actions = [each for each in parser._actions if not inherited & {*each.option_strings}]
    yield entry(name, map(argparse_usage, actions), description)
    for group in (each for each in actions if isinstance(each, argparse._SubParsersAction)):
        summaries = {each.dest: each.help for each in group._choices_actions}
        for sub, subparser in group.choices.items():
            text = subparser.description or summaries[sub]
            yield from argparse_entries(f"{name} {sub}", subparser, text, inherited)


def management_entries():
    of_django = set(BaseCommand().create_parser("", "")._option_string_actions)
    for name, app in sorted(get_commands().items()):
        if "site-packages" not in import_module(app).__file__:
            parser = load_command_class(app, name).create_parser("", name)
            yield from argparse_entries(f"quorate manage {name}", parser, parser.description, of_django)


def render():
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.embedded"
    django.setup()
    blocks = [INTRODUCTION]
    for name, (module, function) in CLICK_PROGRAMS.items():
        blocks += click_blocks(name, getattr(import_module(module), function))
    blocks += ["## quorate manage", MANAGE, "\n".join(management_entries())]
    return "\n\n".join(blocks) + "\n"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--update", action="store_true")
    if parser.parse_args().update:
        PAGE.write_text(render())
    else:
        print(render(), end="")


if __name__ == "__main__":
    main()
