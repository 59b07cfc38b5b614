"""What a user does on the account pages."""

import time

import pyotp
from django.test import Client

from tests.quorate.accounts.conftest import PASSWORD, BrowserUser


def post(person, path, **form):
    return person.client.post(f"/account/{path}", form | {"csrfmiddlewaretoken": person.token()})


def log_in_with_password(
    person: BrowserUser,
    code: str,
    password: str = PASSWORD,
    browser: Client | None = None,
    username: str = "alice",
) -> int:
    browser = browser or Client(enforce_csrf_checks=True)
    browser.get("/account/login")
    token = browser.cookies["csrftoken"].value
    form = {"username": username, "password": password, "code": code, "csrfmiddlewaretoken": token}
    return browser.post("/account/login", form).status_code


def set_up_totp(person: BrowserUser) -> pyotp.TOTP:
    """Set up TOTP through its page. The code of the next time step is still unused afterwards."""
    token = person.token()
    page = person.client.post("/account/totp", {"act": "begin", "csrfmiddlewaretoken": token})
    totp = pyotp.TOTP(page.context["secret"])

    def confirm() -> int:
        form = {"act": "confirm", "code": totp.at(time.time() - 30), "csrfmiddlewaretoken": token}
        return person.client.post("/account/totp", form).status_code

    # A code is too old when its time step ends on the way.
    assert confirm() == 302 or confirm() == 302
    return totp
