"""The state that all commands share: the node's folder, the secret that unlocks it, and error reporting."""

import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NoReturn

import click

import product
from signers.coordinator.transport import TransportError
from signers.errors import NodeError
from signers.store import encryption, key_command
from signers.store.database import DATABASE_FILE
from signers.store.encryption import KEY_FILE, Secret
from signers.store.store import Store
from signers.workflow.node import Node, open_store


@dataclass(frozen=True)
class Context:
    """The global options of the command line. `folder` is None if `--state` was not given."""

    folder: Path | None = None
    password_file: Path | None = None
    key_file: Path | None = None
    key_command: str = ""
    database: str = ""

    @property
    def state(self) -> Path:
        """The node's state folder."""
        return self.folder or Path.home() / ".quorate" / "node"

    def beside(self, suffix: str) -> Path:
        """Return a path next to the state folder, such as DIR.key, for data that must stay outside it."""
        folder = self.state.absolute()
        return folder.with_name(folder.name + suffix)

    @property
    def names_secret(self) -> bool:
        """Whether a password file, key file or key command was given."""
        return bool(self.password_file or self.key_file or self.key_command)

    def with_state(self) -> "Context":
        """Return a copy with an explicit state folder, for a process that has another home directory."""
        return replace(self, folder=self.state)

    def options(self) -> list[str]:
        """Return these options as command-line arguments, with absolute paths.

        `--database` is always left out, because its URL contains a password.
        """
        arguments = ["--state", str(self.state.absolute())] if self.folder else []
        for name, path in (("--password-file", self.password_file), ("--key-file", self.key_file)):
            # The default key file, DIR.key, is found without an option.
            if path and path.absolute() != self.beside(".key"):
                arguments += [name, str(path.absolute())]
        return [*arguments, "--key-command", self.key_command] if self.key_command else arguments

    def line(self, *arguments: str) -> str:
        """Return the shell command that runs `arguments` on this node, for use in hints."""
        return shlex.join([*shlex.split(product.command("signer")), *self.options(), *arguments])

    def at(self, folder: Path | None, key_file: Path | None) -> "Context":
        """Return a copy in which a subcommand's own `--state` and `--key-file` take precedence."""
        return replace(self, folder=folder or self.folder, key_file=key_file or self.key_file)

    def new_secret(self) -> Secret:
        """Return the secret that will unlock the node from now on. A missing key file is created."""
        if self.key_file is not None:
            return encryption.make_key_file(self.key_file)
        return self._named_secret(new=True) or ask_password("Password", new=True)

    def secret(self, store: Store) -> Secret:
        """Return the secret that unlocks the node: from the options, from DIR.key, or from a prompt."""
        if (from_options := self._named_secret()) is not None:
            return from_options
        if store.keyring().kind != KEY_FILE:
            return ask_password("Password")
        if not (key_file := self.beside(".key")).exists():
            raise NodeError(
                "key_needed",
                f"a key file unlocks this node, and {key_file} is none: give --key-file or --key-command",
            )
        return encryption.read_key_file(key_file)

    def _named_secret(self, *, new: bool = False) -> Secret | None:
        if self.key_file is not None:
            return encryption.read_key_file(self.key_file)
        if self.key_command:
            return key_command.read_key(self.key_command)
        return encryption.read_password_file(self.password_file, new=new) if self.password_file else None

    @contextmanager
    def store(self, *, create: bool = False) -> Iterator[Store]:
        """Open the node's store for the duration of the block.

        Raises NodeError `not_initialised` if there is no store and `create` is false.
        """
        if not (create or self.database or (self.state / DATABASE_FILE).exists()):
            raise NodeError("not_initialised", f"{self.state} holds no node: run init or join first")
        store = open_store(self.state, self.database)
        try:
            yield store
        finally:
            store.close()

    @contextmanager
    def node(self) -> Iterator[Node]:
        """Open the store and yield the unlocked node."""
        with self.store() as store:
            store.card()
            yield Node.unlock(store, self.secret(store), self.state)


pass_context = click.make_pass_decorator(Context)


class Commands(click.Group):
    """A command group that prints a NodeError as one line on stderr.

    The exit status is 3 if the coordinator could not be reached, and 1 for any other error.
    """

    def invoke(self, ctx: click.Context) -> object:
        try:
            return super().invoke(ctx)
        except NodeError as error:
            _fail(error)


def ask_password(prompt: str, *, new: bool = False) -> Secret:
    """Prompt for a password, twice if it is `new`. Raises NodeError like `encryption.password`."""
    try:
        text: str = click.prompt(prompt, hide_input=True, confirmation_prompt=new, err=True)
    except UnicodeDecodeError:
        raise NodeError("bad_password", "this terminal does not write UTF-8: set it to that") from None
    return encryption.password(text, new=new)


def _fail(error: NodeError) -> NoReturn:
    click.echo(f"error: {error.code}: {error.message}", err=True)
    sys.exit(3 if isinstance(error, TransportError) else 1)
