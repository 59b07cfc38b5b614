"""The `app` command, which runs a node on a holder's own computer without a terminal."""

import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from subprocess import Popen

import click

from product import NODE_PAGE_PORT
from signers.backups import backup_restore
from signers.backups.automatic import AutomaticBackups
from signers.backups.password import correct_typed_password
from signers.cli.context import CliContext, pass_context
from signers.cli.join import join_coordinator, parse_invitation
from signers.desktop.standby import start_standby, wait_for_crash
from signers.errors import NodeError
from signers.platforms import program
from signers.store.engine import encryption
from signers.store.engine.opening import DATABASE_FILE
from signers.web.uploads import Upload
from signers.workflow.machine_binding import bind_to_next_machine
from signers.workflow.node import SignerNode


@click.command()
@click.option("--no-browser", is_flag=True, help="Open the browser only to show why the app cannot run.")
@click.option(
    "--port",
    default=NODE_PAGE_PORT,
    show_default=True,
    type=click.IntRange(0, 65535),
    help="The page's port at 127.0.0.1. If it is taken, the page uses a free port and shows a warning.",
)
@click.option(
    "--standby", type=int, help="Only for the app's own standby process: the number of recent crashes."
)
@pass_context
def app(context: CliContext, no_browser: bool, port: int, standby: int | None) -> None:
    """Run the node, its page and its backups on a laptop.

    Opens the page in the browser, where a wizard sets up a new node. From then on, the app starts at login.
    If the app is already running, the command only opens its page.
    """
    if context.database:
        raise click.UsageError("`app` cannot be used with --database. Use `unit` for such a node.")
    crashes = 0 if standby is None else wait_for_crash(standby)
    # Imported here, so that the other commands do not load Jinja2.
    from signers.desktop.process import run_app

    folder = _NodeFolder(context, port, crashes)
    run_app(folder, context.sibling_path(".app"), port, open_browser=not no_browser)
    folder.stop_standby()


@dataclass
class _NodeFolder:
    """The implementation of `signers.desktop.process.NodeFolder`."""

    context: CliContext
    port: int
    crashes: int = 0
    standby: Popen[bytes] | None = None

    def is_enrolled(self) -> bool:
        if not (self.context.state / DATABASE_FILE).exists():
            return False
        with self.context.open_node_store() as store:
            has_password = store.initialised and store.keyring().kind == encryption.PASSWORD
            if has_password and not self.context.has_secret_option:
                raise NodeError(
                    "key_needed",
                    "this node is locked with a password, for which the app cannot ask: give --password-file,"
                    " or switch to a key with `change-password`",
                )
            return bool(store.setting("coordinator"))

    def join(self, link: str) -> None:
        join_coordinator(self.context, *parse_invitation(link))

    def restore(self, backup: Upload, password: str) -> None:
        secret = encryption.parse_password(password)
        with tempfile.TemporaryDirectory(dir=self.context.sibling_path(".app")) as folder:
            contents = backup_restore.verify_backup(backup.read_backup(folder), secret)
            with self.context.open_node_store(create=True) as store:
                if store.initialised:
                    raise NodeError(
                        "already_initialised", f"{self.context.state} has a node that has begun to join"
                    )
                key = self.context.new_unattended_secret()
                with store.database.transaction():
                    node = backup_restore.restore_node(contents, store, key, self.context.state)
                    bind_to_next_machine(store)
                    backups = AutomaticBackups(node)
                    backups.set_password(correct_typed_password(secret.value))
                    backups.set_confirmed(not backups.password_file.exists())

    def unlock(self) -> Callable[[], AbstractContextManager[SignerNode]]:
        with self.context.unlock_node() as node:
            data_key = node.data_key
            if not node.store.database.lock():
                time.sleep(2)  # An app that has just quit keeps this lock until its process ends.
                if not node.store.database.lock():
                    message = "another process is already running this node: stop it, or disable its units"
                    raise NodeError("already_running", message)
            if not node.store.shares.all():
                bind_to_next_machine(node.store)
        self.standby = start_standby([*self._list_arguments(), f"--standby={self.crashes}"])

        @contextmanager
        def open_node() -> Iterator[SignerNode]:
            with self.context.open_node_store() as store:
                yield SignerNode(store, data_key, self.context.state)

        return open_node

    def set_start_at_login(self, enabled: bool) -> None:
        program.set_start_at_login(self.context.state, self._list_arguments() if enabled else None)

    def stop_standby(self) -> None:
        if self.standby:
            self.standby.kill()
            self.standby.wait()

    def _list_arguments(self) -> list[str]:
        """Return the arguments for a start that the holder has not asked for."""
        options = self.context.with_explicit_state().to_arguments()
        return [*options, "app", "--no-browser", "--port", str(self.port)]
