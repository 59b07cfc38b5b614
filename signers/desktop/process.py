"""The desktop app's process: a single instance, its log, and the loop that serves the page."""

import logging
import signal
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from functools import partial
from logging.handlers import RotatingFileHandler
from pathlib import Path
from threading import Timer
from typing import Protocol

from signers.coordinator.connection_pool import QUITTING
from signers.coordinator.transport import call_outside
from signers.daemon import LOG_FORMAT, StopSignal, raise_on_stop_signal
from signers.desktop.background import Background, describe_error
from signers.desktop.launcher import POLL_S, TICKET_PATH, Launcher
from signers.desktop.node_page import AppControls, DesktopPage
from signers.desktop.welcome import WelcomePage
from signers.errors import NodeError
from signers.network_overrides import apply_overrides
from signers.platforms.program import hold_lock
from signers.store.engine.opening import ensure_private_folder
from signers.threads import start_thread
from signers.web.app import PageRequest, screen_request
from signers.web.rendering import PageRenderer, PageResponse
from signers.web.server import PageServer
from signers.web.uploads import Upload
from signers.workflow.node import SignerNode

log = logging.getLogger("quorate.app")

_ANSWER_TIMEOUT_S = 60
_LOG_BYTES = 2 << 20


class NodeFolder(Protocol):
    """The operations that depend on the command line's options. All of them raise NodeError."""

    def is_enrolled(self) -> bool: ...

    def join(self, link: str) -> None: ...

    def restore(self, backup: Upload, password: str) -> None: ...

    def unlock(self) -> Callable[[], AbstractContextManager[SignerNode]]:
        """Read the node's key once, and return a function that opens the node in any thread."""

    def set_start_at_login(self, enabled: bool) -> None: ...

    def stop_standby(self) -> None: ...


def run_app(node_folder: NodeFolder, app_folder: Path, port: int, *, open_browser: bool) -> None:
    """Run until the holder quits, or open the page of the app that already runs. Raises NodeError."""
    launcher = Launcher(app_folder)
    try:
        with suppress(StopSignal), raise_on_stop_signal():
            ensure_private_folder(app_folder)
            apply_overrides(app_folder, keep=True)
            if open_browser:
                launcher.request_file.touch()
            # The lock is tried again and again, because the other process may be about to end.
            for _ in range(int(_ANSWER_TIMEOUT_S / POLL_S)):
                with hold_lock(app_folder / "app.lock") as is_first:
                    if is_first:
                        _serve(node_folder, launcher, port, open_browser=open_browser)
                if not open_browser:
                    return
                if not launcher.request_file.exists():
                    launcher.open_browser()
                    return
                time.sleep(POLL_S)
            raise NodeError("already_running", "the running app does not respond: restart the computer")
    except Exception as error:
        log.error("event=app_failed detail=%s", describe_error(error))
        launcher.show_error(describe_error(error), always=open_browser)
        raise


def _serve(node_folder: NodeFolder, launcher: Launcher, port: int, *, open_browser: bool) -> None:
    """Serve the welcome page until there is a node, and then the node's page until `StopSignal`."""
    handlers: list[logging.Handler] = [RotatingFileHandler(launcher.log_file, "a", _LOG_BYTES, 1, "utf-8")]
    if sys.stderr is not None:  # A program without a console has no stderr on Windows.
        handlers.append(logging.StreamHandler())
    logging.basicConfig(level=logging.INFO, format=LOG_FORMAT, handlers=handlers, force=True)
    open_node = node_folder.unlock() if node_folder.is_enrolled() else None
    server = PageServer.preferring(port)
    respond = partial(_respond, launcher, server.origins)
    quit_app = partial(_quit, node_folder)
    with server.accepting():
        log.info("event=listening page=%s", server.origins[0])
        if open_browser:
            launcher.request_file.unlink(missing_ok=True)
            launcher.write_login_page(server.origins[0])
            start_thread(launcher.open_browser)  # Some browsers return only when they are closed.
        start_thread(partial(launcher.answer_requests, server.origins[0]))
        welcome = WelcomePage(partial(_join, node_folder), partial(_restore, node_folder), quit_app)
        if open_node is None:
            while not welcome.has_node:
                server.process_next(partial(respond, welcome))
            open_node, server.upload_path = node_folder.unlock(), ""
        background = Background(open_node)
        controls = AppControls(
            origins=server.origins,
            taken_port=port if port != server.server_port else 0,
            log_file=launcher.log_file,
            problems=background.problems,
            set_start_at_login=node_folder.set_start_at_login,
            quit=quit_app,
        )
        with open_node() as node:
            page = DesktopPage(node, controls)
            if welcome.has_node:
                page.log_in(welcome.session)
            background.start()
            while True:
                server.process_next(partial(respond, page), page.do_periodic_work)


# Both calls have one name, so that they never write to the node's folder at the same time.
def _join(node_folder: NodeFolder, link: str) -> None:
    call_outside("create the node", link, partial(node_folder.join, link))


def _restore(node_folder: NodeFolder, backup: Upload, password: str) -> None:
    call_outside("create the node", (backup, password), partial(node_folder.restore, backup, password))


def _respond(
    launcher: Launcher, origins: tuple[str, ...], page: WelcomePage | DesktopPage, request: PageRequest
) -> PageResponse:
    if response := screen_request(request, origins):
        return response
    if not request.path.startswith(TICKET_PATH):
        return page.respond(request)
    is_valid = launcher.redeem(request.path.removeprefix(TICKET_PATH))
    return page.log_in() if is_valid else PageRenderer().redirect("/")


def _quit(node_folder: NodeFolder) -> PageResponse:
    """Silence the node at once, and stop the app when the browser has had time to load the last page."""
    QUITTING.set()
    node_folder.stop_standby()
    Timer(1, signal.raise_signal, (signal.SIGINT,)).start()
    policy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"
    return replace(PageRenderer().render("desktop/stopped.html"), headers={"Content-Security-Policy": policy})
