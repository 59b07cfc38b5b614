"""A visitor of the desktop app's pages in the test's own process."""

import io
import re
from pathlib import Path
from urllib.parse import urlencode

from signers.desktop.node_page import AppControls, DesktopPage
from signers.desktop.welcome import WelcomePage
from signers.web.app import PageApp, PageRequest
from signers.web.rendering import PageRenderer
from signers.web.sessions import BrowserSession
from signers.web.uploads import read_body

ORIGIN = "http://127.0.0.1:1"
BOUNDARY = b"--boundary"


def start_page(node, taken_port=0, set_start_at_login=lambda enabled: None):
    """Return the page as a start of the app creates it."""
    controls = AppControls((ORIGIN,), taken_port, Path("app.log"), list, set_start_at_login, None)
    return DesktopPage(node, controls)


class LinkedPage(PageApp):
    """The page without the wizard, for a `Visitor`."""

    def __init__(self, node):
        super().__init__(node, (ORIGIN,))

    def log_in(self):
        return self._log_in({"code": self.access_code})


class Visitor:
    """A browser that has just been logged in to `page` by a ticket."""

    def __init__(self, page):
        self.page, headers = page, page.log_in().headers
        self.prefix, self.cookie = headers["Location"].rstrip("/"), headers["Set-Cookie"].partition(";")[0]
        self.token = BrowserSession("", self.cookie.partition("=")[2]).csrf_token

    def send(self, method, path, body=b"", boundary=b""):
        headers = {"Host": ORIGIN.removeprefix("http://"), "Origin": ORIGIN, "Cookie": self.cookie}
        headers |= {"Sec-Fetch-Site": "", "Sec-Fetch-Mode": ""}
        return self.page.respond(
            PageRequest(
                method,
                self.prefix + path,
                headers,
                *read_body(io.BytesIO(body), len(body), boundary),
                boundary,
            )
        )

    def get(self, path):
        return self.send("GET", path)

    def post(self, path, **form):
        return self.send("POST", path, urlencode({"token": self.token} | form).encode())

    def destination(self, path="/"):
        """Return the path to which a page redirects, or "" if it does not."""
        return self.get(path).headers.get("Location", "").removeprefix(self.prefix)

    def read_password(self):
        """Skip to the step of the backup password, and return the password if the page displays it."""
        for step in ("passkey", "notifications"):
            self.post("/setup/skip", step=step)
        return "".join(re.findall(r"quorate-backup-[\w-]+", self.get("/setup/password").text))

    def confirm_password(self):
        password = self.read_password()
        assert self.post("/setup/password", password=password).status == 303
        return password

    def download(self, password):
        with self.post("/backup/download", password=password).file as file:
            return file.read()

    def save_kit(self, password):
        kit = self.download(password)
        assert self.post("/backup/confirm", place="two sticks").status == 303
        return kit

    def upload(self, path, file, **form):
        return self.send("POST", path, encode_upload(file, **{"token": self.token} | form), BOUNDARY)


def encode_upload(file, **form):
    fields = {"file": file} | {name: text.encode() for name, text in form.items()}
    parts = (
        b'--boundary\r\nContent-Disposition: form-data; name="%s"\r\n\r\n%s\r\n' % (name.encode(), value)
        for name, value in sorted(fields.items(), key=lambda each: each[0] != "token")
    )
    return b"".join((*parts, b"--boundary--\r\n"))


def visit_desktop_pages(world):
    """Render each template of the desktop app, in a world without a key."""
    newcomer = Visitor(WelcomePage(None, None, None))
    newcomer.get("/")
    newcomer.get("/restore")
    visitor = Visitor(start_page(world.nodes["a"]))
    visitor.get("/setup/passkey")
    password = visitor.confirm_password()
    visitor.get("/app")
    world.keygen()
    visitor.get("/setup/backup")
    newcomer.upload("/recover", visitor.save_kit(password), password=password, offline="on")
    visitor.get("/backup")
    newcomer.get("/recover")
    PageRenderer().render("desktop/key.html", requests=[("digest", "title")])
    PageRenderer().render("desktop/stopped.html")
    PageRenderer().render("desktop/launch.html", url="url")
    PageRenderer().render("desktop/launch.html", url=None, error="error", log="log")
