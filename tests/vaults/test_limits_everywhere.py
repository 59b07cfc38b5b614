"""For a key or a member that is limited to one vault, no route and no page has anything of another vault."""

import re

import pytest
from django.urls import get_resolver

from foundation.events.models import WebhookEndpoint
from quorate.search.index import index_next_requests
from tests.quorate.console.busy import make_busy
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.form_urls import ids_of_objects
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tests.vaults.api.endpoints import insert_wallet, patterns, routes
from tests.vaults.client import Client
from tss.models import TssRequest
from vaults import services
from vaults.models import Group, Holder, Organisation, Vault
from vaults.scopes import KNOWN_SCOPES

pytestmark = [pytest.mark.security, pytest.mark.timeout(600)]

HIDDEN_NAME = "Zanzibar"
_PARAMETER = re.compile(r"<\w+:(\w+)>")
# These parameters name something of the hidden vault. The others name the organisation, a person or a node.
_OF_A_VAULT = {"vault_id", "group_id", "request_id", "transfer_id", "deposit_id", "sweep_id", "tool_id"}
_OF_A_VAULT |= {"tss_request_id", "key_share_holder_group_id", "wallet_id", "transaction_id"}
_OF_A_VAULT |= {"endpoint_id", "event_id", "bulk_change_id"}
_REQUIRED = {"mpc/vaults": "vault_type=Org-Controlled", "check_address_validity": "chain_id=ETH&address=1"}


class TwoVaults:
    """A busy vault that must stay hidden, and a labelled vault with the same nodes."""

    def __init__(self):
        site, ended = make_busy()
        self.site, organisation = site, site.organisation
        Vault.objects.filter(pk=site.vault.pk).update(name=HIDDEN_NAME)
        self.hidden = ids_of_objects(site, ended) | insert_wallet(site, site.vault.pk)
        self.own = services.create_vault(
            actor=SYSTEM, organisation=organisation, name="Own", type="Org-Controlled"
        )
        group = site.new_group(vault=self.own)
        request = site.succeeded(group)
        services.set_labels(actor=SYSTEM, vault=self.own, labels=["unit"])
        self.visible = self.hidden | {"vault_id": self.own.pk, "group_id": group.pk, "request_id": request.pk}
        for ids in (self.hidden, self.visible):
            ids |= {"tss_request_id": ids["request_id"], "key_share_holder_group_id": ids["group_id"]}
            ids |= {"project_id": organisation.pk, "number": 1, "form": "hex", "passkey_id": 1}
            ids["api_key_id"] = ids["key_id"]
        # The endpoint gets the events of every vault, so its id is hidden too.
        assert not WebhookEndpoint.objects.get().is_limited
        self.secrets = {
            HIDDEN_NAME,
            *(str(self.hidden[name]) for name in _OF_A_VAULT),
            *map(str, Group.objects.filter(vault=site.vault).values_list("pk", flat=True)),
            *TssRequest.objects.filter(vault=site.vault).values_list("pk", flat=True),
        }
        while index_next_requests():
            pass

    def make_client(self, member=None, **limit):
        key = services.generate_api_key(
            actor=SYSTEM,
            organisation=self.site.organisation,
            name="unit",
            scopes=KNOWN_SCOPES,
            member=member,
            **limit,
        )
        return Client(key.secret)

    def make_member(self, name, **limit):
        return services.limit_member(actor=SYSTEM, member=create_member(self.site, name, "admin"), **limit)

    def list_paths(self, pattern):
        """Yield the pattern with each vault's ids, and whether those ids name something that is hidden."""
        names = _PARAMETER.findall(pattern)
        for path in dict.fromkeys(
            _PARAMETER.sub(lambda match, ids=ids: str(ids[match[1]]), pattern)
            for ids in (self.hidden, self.visible)
        ):
            yield path, any(str(self.hidden[name]) in path for name in _OF_A_VAULT.intersection(names))

    def find_secrets(self, text, address):
        """Return what the text shows of the hidden vault. A page may repeat its own address."""
        return {each for each in self.secrets if each in text and each not in address}


def call_api(world, client):
    """Return the calls that were not refused although they name hidden ids, and those that show secrets."""
    accepted, leaks = [], []
    for method, route in routes():
        for path, names_hidden in () if route == "/events/stream" else world.list_paths(route):
            query = "".join(value for end, value in _REQUIRED.items() if path.endswith(end))
            body = None if method == "GET" else {}
            reply = client.send(client.sign(method, path, query=query, body=body))
            if names_hidden and reply.status not in (403, 404):
                accepted.append((method, route, reply.status))
            if shown := world.find_secrets(reply.body.decode(), path):
                leaks.append((method, route, shown))
    return accepted, leaks


def open_pages(world, username, methods):
    accepted, leaks, browser = [], [], recently_logged_in(username)
    for pattern, _ in patterns(get_resolver()):
        is_page = pattern.startswith(("admin/", "account/vaults", "account/requests"))
        if not is_page or re.search(r"logout|\^|\(|<path:|/add/", pattern):
            continue
        is_searched = re.fullmatch(r"admin/(requests|vault|tss/tssrequest|.*/log)/", pattern)
        words = ("", "?text=key&q=key", "?text=treasury&q=zanz") if is_searched else ("",)
        for path, names_hidden in world.list_paths(f"/{pattern}"):
            for method, query in ((each, query) for each in methods for query in words):
                response = getattr(browser, method)(path + query)
                body = b"".join(response) if response.streaming else response.content
                if names_hidden and response.status_code not in (400, 403, 404, 405):
                    accepted.append((method, pattern, response.status_code))
                if shown := world.find_secrets(body.decode(), path):
                    leaks.append((method, pattern, shown))
    return accepted, leaks


def test_no_route_of_the_api_shows_or_changes_another_vault(tenant):
    world = TwoVaults()
    # The client verifies with the coordinator's key, which signs the events of only one organisation.
    Organisation.objects.update(has_coordinator_key=False)
    Organisation.objects.filter(pk=world.own.organisation_id).update(has_coordinator_key=True)
    member = world.make_member("lim", vault_labels=["unit"])
    for client in (world.make_client(vault_ids=[str(world.own.pk)]), world.make_client(member)):
        assert call_api(world, client) == ([], [])
        assert [each["vault_id"] for each in client.get("/vaults").json["data"]] == [str(world.own.pk)]
        page = client.get("/wallets/mpc/vaults", "vault_type=Org-Controlled").json
        assert page["pagination"]["total_count"] == 1
    accepted, leaks = call_api(world, world.make_client())
    assert len(accepted) > 60
    assert len(leaks) > 20


def test_no_page_shows_or_changes_another_vault(tenant):
    world = TwoVaults()
    world.make_member("lim", vault_labels=["unit"])
    assert open_pages(world, "lim", ("get", "post")) == ([], [])
    page = recently_logged_in("lim").get(f"/admin/vault/{world.own.pk}/")
    assert f"/admin/desk/vault/{world.own.pk}/pay/" in page.text
    accepted, leaks = open_pages(world, "ann", ("get",))
    assert len(accepted) > 60
    assert len(leaks) > 60


def test_a_holder_sees_a_vault_outside_the_limit_but_cannot_act_in_it(tenant):
    world = TwoVaults()
    member = world.make_member("lim", vault_labels=["unit"])
    holder = Holder.objects.filter(group=world.site.group).first()
    services.assign_node_owner(actor=SYSTEM, node=holder.node, owner=member)
    browser, client, vault_id = recently_logged_in("lim"), world.make_client(member), world.site.vault.pk
    page = browser.get(f"/admin/vault/{vault_id}/")
    assert HIDDEN_NAME in page.text
    assert f"/admin/desk/vault/{vault_id}/pay/" not in page.text
    assert browser.get(f"/admin/desk/vault/{vault_id}/pay/").status_code == 403
    assert client.get(f"/vaults/{vault_id}").status == 200
    assert client.put(f"/wallets/mpc/vaults/{vault_id}", {"name": "Mine"}).status == 404
