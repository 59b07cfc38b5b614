"""Which roles may open each form, and that opening a form changes nothing."""

from html import unescape

from django.contrib.auth.models import User
from django.test import Client as Browser
from django.utils.html import strip_tags

from tests.quorate.console.browsing import database_snapshot
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.form_urls import urls_of_forms
from tests.services.browser import LEAKED_REPR
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.nodes.key_risk import release_addresses
from tss.services import cancel_request
from vaults import services as vaults

ADMINISTRATORS = {"people", "invite", "person", "new_node", "owner", "api_keys", "new_key", "revoke_key"}
ADMINISTRATORS |= {
    "new_token",
    "revoke_token",
    "time_zone",
    "reminders",
    "api_key",
    "archive",
    "unarchive",
    "labels",
}
ADMINISTRATORS |= {
    "tools",
    "new_tool",
    "revoke_tool",
    "invitation",
    "settle_transfer",
    "settle_deposit",
    "adjust_balance",
}
ADMINISTRATORS |= {"set_up_vault", "invited_holders", "cancel_setup", "first_free_index", "retire_node"}
ADMINISTRATORS |= {"undelete_group", "lost_vaults", "offboard"}
READERS = {"home", "webhooks", "webhook", "log", "log_export", "payments", "own_node", "book", "book_export"}
READERS |= {"book_descriptor", "payments_form", "sweep_progress", "restore", "webhook_event", "coins"}
READERS |= {"key_report", "key_report_file", "bulk_changes", "bulk_change"}


def test_each_form_opens_only_for_the_roles_that_may_use_it(
    keyed: SimulatedCoordinator, ada: Browser, ann: Browser
) -> None:
    create_member(keyed, "olga", "operator")
    create_member(keyed, "rob", "auditor")
    olga, rob = recently_logged_in("olga"), recently_logged_in("rob")
    other = vaults.create_organisation(actor=SYSTEM, name="Globex")
    user = User.objects.create(username="gus")
    vaults.add_member(actor=SYSTEM, organisation=other, user=user, role="admin", name="Gus")
    gus, request = recently_logged_in("gus"), keyed.request(type="Refresh")
    cancel_request(actor=keyed.actor, request=request)
    release_addresses(keyed.vault)  # The first form that shows an address would record this.
    found, before = urls_of_forms(keyed, request), database_snapshot()
    for name, address in found.items():
        answers = {who: browser.get(address) for who, browser in (("ada", ada), ("olga", olga), ("rob", rob))}
        # A proved vault without a conflict has nothing to switch or settle, so these forms lead back to it.
        status = 302 if name in ("prove_history", "settle_conflict") else 200
        allowed = {who for who, answer in answers.items() if answer.status_code == status}
        wanted = (
            {"ada"}
            | ({"olga"} if name not in ADMINISTRATORS else set())
            | ({"rob"} if name in READERS else set())
        )
        assert allowed == wanted, (name, {who: answer.status_code for who, answer in answers.items()})
        text = b"".join(answers["ada"]).decode()  # type: ignore[arg-type]
        assert not LEAKED_REPR.findall(unescape(strip_tags(text))), name
        assert gus.get(address).status_code == (200 if name == "home" else 404), name
        assert Browser().get(address).status_code == 302, name
        assert ann.get(address).status_code == (200 if name == "comment" else answers["rob"].status_code), (
            name
        )
    assert database_snapshot() == before
