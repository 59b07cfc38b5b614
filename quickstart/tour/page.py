"""A script that serves the page of the user's node, with the tour and its login link added.

The arguments are the node's folder, tour.json, and the file that gets the link. All other pages are those of
`confirm-page`. The additions are here, so that a real node contains none of them.
"""

import hmac
import secrets
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from jinja2 import ChoiceLoader, FileSystemLoader

from product import NODE_PAGE_PORT
from quickstart.errors import DemoFailed
from quickstart.private_files import write_atomically
from quickstart.processes import run_python
from quickstart.state_file import DemoStateFile
from signers.cli.context import CliContext
from signers.web.app import PageApp, PageRequest, screen_request
from signers.web.rendering import TEMPLATES, PageRenderer, PageResponse
from signers.web.server import PageServer
from signers.web.sessions import BrowserSession
from signers.workflow.node import SignerNode
from signers.workflow.requests.request_status import waits_for_holder


class TourPage(PageApp):
    """The node's page with the tour at /tour. `link` logs a browser in for as long as the process runs."""

    def __init__(self, node: SignerNode, origins: tuple[str, ...], progress_file: Path) -> None:
        super().__init__(node, origins, persistent=True)
        self._progress_file = progress_file
        self._link_path = f"/start/{secrets.token_urlsafe(16)}"
        self.link = origins[1] + self._link_path

    def respond(self, request: PageRequest) -> PageResponse:
        if not request.path.startswith("/start/"):
            return super().respond(request)
        return screen_request(request, self._origins) or self._open_link(request)

    def _open_link(self, request: PageRequest) -> PageResponse:
        """Log in to the console on localhost, whose ports share their cookies, and then to the node."""
        if not hmac.compare_digest(request.path.encode(), self._link_path.encode()):
            return PageRenderer().message(403, "Outdated link", "Open the link that the demo printed last.")
        if f"http://{request.headers['Host']}" == self._origins[0]:
            return self._log_in({"code": self.access_code, "next": "/tour"})
        try:
            cookie = run_python({}, ("-m", "quickstart.tour.account", "log-in"), "The console's login failed")
        except DemoFailed as error:
            print(error, file=sys.stderr, flush=True)
            return PageRenderer().message(
                500, "Login failed", "See logs/tour.log in the demo's state folder."
            )
        return PageRenderer().redirect(self._origins[0] + self._link_path, {"Set-Cookie": cookie.strip()})

    def _needs_decision(self, digest: str) -> bool:
        record = self._node.store.requests.get(digest)
        return record is not None and waits_for_holder(self._node.store, record)

    def _run_view(
        self, session: BrowserSession, renderer: PageRenderer, method: str, path: str, form: Mapping[str, str]
    ) -> PageResponse:
        if (method, path) == ("GET", "/tour"):
            return renderer.render(
                "tour.html",
                tour=DemoStateFile(self._progress_file).data,
                console=f"{self._node.store.setting('coordinator')}/admin",
                needs_decision=self._needs_decision,
                has_usual_port=self._origins[0].endswith(f":{NODE_PAGE_PORT}"),
            )
        response = super()._run_view(session, renderer, method, path, form)
        link = f'<span><a href="{session.path_prefix}/tour"><u>Back to the tour</u></a></span>'
        return replace(response, text=response.text.replace("</header>", f"{link}</header>", 1))


def main(folder: Path, progress_file: Path, link_file: Path) -> None:
    loaders = (TEMPLATES.loader, FileSystemLoader(Path(__file__).parent))
    TEMPLATES.loader = ChoiceLoader([loader for loader in loaders if loader])
    server = PageServer.preferring(NODE_PAGE_PORT)
    with CliContext(folder).unlock_node() as node, server.accepting():
        page = TourPage(node, server.origins, progress_file)
        write_atomically(link_file, page.link)
        while True:
            server.process_next(page.respond, page.do_periodic_work)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
