"""An API client with a read-only token."""

import secrets

from django.conf import settings

from tests.vaults.client import SignedApiRequest, send
from tests.vaults.conftest import ACTOR
from vaults import services


class Reader:
    """A new auditor of the organisation, with a token for `vaults`."""

    def __init__(self, organisation, *vaults):
        user = services.create_user(actor=ACTOR, username=secrets.token_hex(8), password=None)
        self.member = services.add_member(
            actor=ACTOR, organisation=organisation, user=user, role="auditor", name="Reader"
        )
        made = services.create_read_token(
            actor=ACTOR, member=self.member, name="wall", vault_ids=[str(each.pk) for each in vaults]
        )
        self.token, self.secret = made.token, made.secret

    def get(self, path, query=""):
        return send_bearer(self.secret, "GET", f"/v2{path}", query)

    def read(self, path, query=""):
        reply = self.get(path, query)
        assert reply.status == 200, reply.body
        return reply.json

    def expire(self):
        self.token.expires_at = self.token.created_at
        self.token.save()
        return self


def send_bearer(secret, method, path, query="", body=b""):
    # With a matching cookie and header, a POST to a page gets past the CSRF check.
    headers = {"Cookie": f"{settings.CSRF_COOKIE_NAME}={'a' * 32}", "X-CSRFToken": "a" * 32}
    headers |= {"Authorization": f"Bearer {secret}", "Content-Type": "application/json"}
    return send(SignedApiRequest(method, path, query, body, headers))
