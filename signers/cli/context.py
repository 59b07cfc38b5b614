"""The state that all commands share: the node's folder, the secret that unlocks it, and error reporting."""

import logging
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING

import click

import product
from signers.errors import NodeError
from signers.input_files import exists
from signers.platforms import desktop, processes
from signers.store.engine import encryption, external_key_command
from signers.store.engine.encryption import KEY_FILE, UnlockSecret
from signers.store.engine.opening import DATABASE_FILE, open_database
from signers.store.store import NodeStore

if TYPE_CHECKING:
    from signers.workflow.node import SignerNode

# A list is useful without a new vault, so it waits less.
_FIRST_KEY_WAIT_S, _LIST_WAIT_S = 300, 15


@dataclass(frozen=True)
class CliContext:
    """The global options of the command line. `folder` is None if `--state` was not given."""

    folder: Path | None = None
    password_file: Path | None = None
    key_file: Path | None = None
    key_command: str = ""
    database: str = ""

    @property
    def state(self) -> Path:
        """The node's state folder."""
        return self.folder or desktop.find_default_folder() / "node"

    def sibling_path(self, suffix: str) -> Path:
        """Return a path next to the state folder, such as DIR.key, for data that must stay outside it."""
        folder = self.state.absolute()
        return folder.with_name(folder.name + suffix)

    @property
    def has_secret_option(self) -> bool:
        """Whether a password file, key file or key command was given."""
        return bool(self.password_file or self.key_file or self.key_command)

    def with_explicit_state(self) -> CliContext:
        """Return a copy with an explicit state folder, for a process that has another home directory."""
        return replace(self, folder=self.state)

    def to_arguments(self) -> list[str]:
        """Return these options as command-line arguments, with absolute paths.

        `--database` is always left out, because its URL contains a password.
        """
        arguments = ["--state", str(self.state.absolute())] if self.folder else []
        for name, path in (("--password-file", self.password_file), ("--key-file", self.key_file)):
            # The default key file, DIR.key, is found without an option.
            if path and path.absolute() != self.sibling_path(".key"):
                arguments += [name, str(path.absolute())]
        return [*arguments, "--key-command", self.key_command] if self.key_command else arguments

    def format_command(self, *arguments: str) -> str:
        """Return the shell command that runs `arguments` on this node, for use in hints."""
        return processes.join_command([*product.command("signer").split(), *self.to_arguments(), *arguments])

    def with_overrides(self, folder: Path | None, key_file: Path | None) -> CliContext:
        """Return a copy in which a subcommand's own `--state` and `--key-file` take precedence."""
        return replace(self, folder=folder or self.folder, key_file=key_file or self.key_file)

    def new_secret(self) -> UnlockSecret:
        """Return the secret that will unlock the node from now on. A missing key file is created."""
        if self.key_file is not None:
            return encryption.make_key_file(self.key_file)
        return self._secret_from_options(new=True) or ask_password("Password", new=True)

    def new_unattended_secret(self) -> UnlockSecret:
        """Return a new node's secret without a prompt: from the options, or else from a new DIR.key.

        If the platform has a key store, the key is kept there, and DIR.key only refers to it.
        """
        if self.has_secret_option:
            return self.new_secret()
        return encryption.make_key_file(self.sibling_path(".key"), desktop.KEY_STORE)

    def new_node_secret(self) -> UnlockSecret:
        """Return the secret for `init` and `restore`, which prompt only on a platform without a key store."""
        return self.new_secret() if desktop.KEY_STORE is None else self.new_unattended_secret()

    def load_secret(self, store: NodeStore) -> UnlockSecret:
        """Return the secret that unlocks the node: from the options, from DIR.key, or from a prompt."""
        if (from_options := self._secret_from_options()) is not None:
            return from_options
        if store.keyring().kind != KEY_FILE:
            return ask_password("Password")
        if not (key_file := self.sibling_path(".key")).exists():
            raise NodeError(
                "key_needed",
                f"this node is unlocked with a key, but {key_file} does not exist: give --key-file or"
                " --key-command",
            )
        return encryption.read_key_file(key_file)

    def _secret_from_options(self, *, new: bool = False) -> UnlockSecret | None:
        if self.key_file is not None:
            return encryption.read_key_file(self.key_file)
        if self.key_command:
            return external_key_command.run_key_command(self.key_command)
        return encryption.read_password_file(self.password_file, new=new) if self.password_file else None

    @contextmanager
    def open_node_store(self, *, create: bool = False) -> Iterator[NodeStore]:
        """Open the node's store for the duration of the block.

        Raises NodeError `not_initialised` if there is no store and `create` is false.
        """
        if not (create or self.database or exists(self.state / DATABASE_FILE)):
            raise NodeError(
                "not_initialised", f"there is no node in {self.state}: run `init` or `join` first"
            )
        if create and self.folder is None and not (self.state / DATABASE_FILE).exists():
            try:
                desktop.exclude_from_backups(self.state, *map(self.sibling_path, (".backups", ".app")))
            except OSError as error:
                logging.getLogger("quorate.app").warning("event=not_excluded_from_backups detail=%s", error)
        store = NodeStore(open_database(self.state, self.database))
        try:
            yield store
        finally:
            store.close()

    @contextmanager
    def unlock_node(self) -> Iterator[SignerNode]:
        """Open the store and yield the unlocked node."""
        # This imports nearly all of the node, which a command that only reads does not need.
        from signers.workflow.node import SignerNode

        with self.open_node_store() as store:
            store.card()
            yield SignerNode.unlock(store, self.load_secret(store), self.state)


pass_context = click.make_pass_decorator(CliContext)


class ErrorReportingGroup(click.Group):
    """A command group that prints a NodeError as one line on stderr.

    The exit status is 3 if the coordinator could not be reached, and 1 for any other error.
    """

    def invoke(self, ctx: click.Context) -> object:
        try:
            return super().invoke(ctx)
        except NodeError as error:
            click.echo(f"error: {error.code}: {error.message}", err=True)
            sys.exit(error.exit_status)


def await_first_key(store: NodeStore, vault_id: str = "") -> None:
    """Wait until the running node has stored the certificate of a new vault, or of all new vaults.

    The coordinator reports Success as soon as it has the certificate, which reaches a busy node later. Every
    holder has activated its share by then, so the node knows what to wait for.
    """
    give_up_at = time.monotonic() + (_FIRST_KEY_WAIT_S if vault_id else _LIST_WAIT_S)
    for turn in count():
        new = {each.vault_id for each in store.shares.undecided()} - {*store.anchors.vault_ids()}
        is_awaited = any(vault_id in ("", each) and store.sessions.running_in_vault(each) for each in new)
        if not is_awaited or time.monotonic() > give_up_at:
            return
        if not turn:
            click.echo("Waiting for the running node to finish a new key ...", err=True)
        time.sleep(0.1)


def ask_password(prompt: str, *, new: bool = False) -> UnlockSecret:
    """Prompt for a password, twice if it is `new`. Raises NodeError like `encryption.parse_password`."""
    try:
        text: str = click.prompt(prompt, hide_input=True, confirmation_prompt=new, err=True)
    except UnicodeDecodeError:
        raise NodeError(
            "bad_password", "the terminal's input is not UTF-8: set the terminal's encoding to UTF-8"
        ) from None
    return encryption.parse_password(text, new=new)
