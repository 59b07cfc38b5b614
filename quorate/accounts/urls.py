"""URL patterns under /account/."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.accounts.views import freezing, login, oidc, passkeys, passwords, totp, votes

urlpatterns = [
    path("", login.home),
    path("login", login.login),
    path("login/options", login.options),
    path("login/passkey", login.passkey),
    path("login/confirm", login.confirm),
    path("logout", login.logout),
    path("provider", oidc.start_login, name="provider"),
    path("provider/invitation", oidc.start_with_code, name="provider_invitation"),
    path("provider/link", oidc.start_linking, name="provider_link"),
    path("provider/back", oidc.callback, name="provider_back"),
    path("provider/logout", oidc.backchannel_logout),
    path("recover", login.recover),
    path("recover/check", login.check_link),
    path("password", passwords.password),
    path("passkeys", passkeys.passkey_list),
    path("passkeys/options", passkeys.options),
    path("passkeys/register", passkeys.register),
    path("passkeys/<int:passkey_id>/remove", passkeys.remove),
    path("passkeys/<int:passkey_id>/credential", passkeys.download),
    path("totp", totp.totp_settings),
    path("vaults/<id:vault_id>/freeze/options", freezing.options),
    path("vaults/<id:vault_id>/freeze", freezing.freeze),
    path("requests/<id:request_id>/vote/options", votes.options),
    path("requests/<id:request_id>/vote", votes.vote),
    path("requests/<id:request_id>/code", votes.confirmation_code),
    path("requests/<id:request_id>/receipt", votes.receipt),
]
