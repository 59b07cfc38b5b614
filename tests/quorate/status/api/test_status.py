"""What a dashboard reads with a token from a vault that has a key."""

import re
import time

import pytest
from django.urls import reverse
from django.utils import timezone

from quorate.payments.models import Account, Attempt
from tests.quorate.console.browsing import database_snapshot, response_text, submit_form, text_of, words
from tests.quorate.console.conftest import browser_of, recently_logged_in
from tests.quorate.payments.conftest import pipeline
from tests.tss.request_helpers import create_member, go_offline
from tests.tss.simulation import SYSTEM
from tests.vaults.api.tokens import Reader, send_bearer
from tests.vaults.client import now_ms
from tss.ceremonies.bans import record_bans
from tss.models import Freeze, TssRequest
from tss.services.freezing import freeze_vault
from tss.services.guarded_group_changes import replace_holder
from vaults import services
from vaults.models import Node, ReadToken
from wire.votes.freeze import SignedFreeze

__all__ = ["pipeline"]


def test_a_vault_has_the_consoles_health_and_its_freezes(pipeline):
    site, holder = pipeline.coordinator, pipeline.coordinator.signers[0]
    reader = Reader(site.organisation)
    browser = browser_of(reader.member.user.username)

    def read_status():
        vault = reader.read(pipeline.path)
        assert reader.read("/vaults")["data"] == [vault]
        assert vault["health"]["message"] in text_of(browser, "vault", site.vault.pk)
        assert vault["frozen"] == reader.read(f"/wallets/mpc{pipeline.path}")["frozen"]
        return vault["health"]["label"], vault["can_sign"], vault["frozen"], vault["freezes"]

    Node.objects.update(last_seen_at=timezone.now())
    assert read_status() == ("Backups missing", True, False, [])
    assert reader.read(pipeline.path)["backups"] == reader.read(f"{pipeline.path}/backups")
    freeze = SignedFreeze(str(site.vault.pk), holder.card, now_ms(), "stolen").signed_by(holder.sign)
    freeze_vault(actor=SYSTEM, node=holder.row, word=freeze)
    shown = {"tss_node_id": holder.node_id, "reason": "stolen", "created_timestamp": freeze.time}
    assert read_status() == ("Frozen", False, True, [shown])
    Freeze.objects.update(lifted_at=timezone.now())
    go_offline(*(each.node_id for each in site.signers))
    assert read_status() == ("Cannot sign now", False, False, [])


@pytest.mark.core
def test_a_request_waits_for_the_holders_who_have_not_voted(pipeline):
    site, request = pipeline.coordinator, pipeline.newest_request(pipeline.create())
    reader = Reader(site.organisation)

    def count_waiting():
        return [len(reader.read(f"/nodes/{each.node_id}/requests")["data"]) for each in site.signers]

    site.signers[0].decide(request)
    assert (count_waiting(), reader.read(pipeline.path)["awaiting_approval"]) == ([0, 1, 1], 1)
    site.signers[1].decide(request)
    assert count_waiting() == [0, 0, 0]
    first = reader.read("/nodes", "limit=2")
    nodes = first["data"] + reader.read("/nodes", f"after={first['pagination']['after']}")["data"]
    assert sorted(
        (each["tss_node_id"], each["shares"], each["shares_without_backup"]) for each in nodes
    ) == sorted((each.node_id, 1, 1) for each in site.signers)


@pytest.mark.paired
def test_a_token_gets_no_signature_and_no_signed_transaction(pipeline):
    transfer = pipeline.broadcast()
    raw, request = Attempt.objects.get().signed, f"/requests/{pipeline.newest_request().pk}"
    Account.objects.update(provider_error=f"cannot send 0x{raw}")
    reader, part = Reader(pipeline.coordinator.organisation), raw[-60:]
    for path in (request, f"/transfers/{transfer.pk}", "/transfers", f"{pipeline.path}/transfers"):
        assert part in pipeline.api.get(path).body.decode()
        assert part not in str(reader.read(path)), path
    assert not {"signatures", "signed"} & set(reader.read(request))
    assert reader.read(f"/transfers/{transfer.pk}")["attempts"][0]["signed_transaction"] is None
    for path in (f"{request}/timeline", f"{request}/explain", "/requests", f"{pipeline.path}/policy"):
        assert reader.read(path) == pipeline.api.get(path).json
        assert not re.search("[0-9a-zA-Z+/]{80}", str(reader.read(path))), path


def test_explanations_and_nodes_omit_the_other_vaults_of_a_limited_token(pipeline):
    site = pipeline.coordinator
    other = services.create_vault(
        actor=SYSTEM, organisation=site.organisation, name="Other", type="Org-Controlled"
    )
    limited, unlimited = Reader(site.organisation, site.vault), Reader(site.organisation)
    vetoed = pipeline.reject(pipeline.create())
    again = pipeline.newest_request(pipeline.create())
    TssRequest.objects.filter(pk=vetoed.pk).update(vault=other, external_id=again.external_id)
    seen = [vetoed.pk in str(each.read(f"/requests/{again.pk}/explain")) for each in (limited, unlimited)]
    assert seen == [False, True]

    holders = [services.HolderChoice(each.node_id, each.name) for each in site.signers]
    services.create_group(
        actor=SYSTEM, vault=other, type="MainGroup", participants=3, threshold=2, holders=holders
    )
    other.groups.update(status="Valid")
    lost, [new] = site.group.holders.get(node=site.signers[2].node_id), site.join("New")
    assert [each.read(f"/nodes/{lost.node_id}")["shares"] for each in (limited, unlimited)] == [1, 2]
    replace_holder(actor=SYSTEM, holder=lost, new_tss_node_id=new.node_id)
    holders[2] = services.HolderChoice(new.node_id, new.name)
    reshare = site.request(type="Reshare", holders=holders, threshold=2)
    seen = [len(each.read(f"/requests/{reshare.pk}/explain")["also_holds"]) for each in (limited, unlimited)]
    assert seen == [0, 1]
    assert len(limited.read(f"/nodes/{new.node_id}/requests")["data"]) == 1


def test_only_a_holders_ban_of_a_peer_in_the_active_set_is_shown(pipeline):
    site = pipeline.coordinator
    old = bytes.fromhex(site.group.share_sets.get().certificate_hash)
    site.succeeded(type="Refresh")
    active = bytes.fromhex(site.group.share_sets.get(active=True).certificate_hash)
    first, second, _ = site.group.holders.order_by("index")
    record_bans(site.join("Stranger")[0].row, [(active, 2)])
    for _ in range(2):
        record_bans(first.node, [(active, 1), (active, 2), (active, 4), (old, 3)])
    assert Reader(site.organisation).read(pipeline.path)["bans"] == [
        {
            "key_share_holder_group_id": str(site.group.pk),
            "tss_node_id": first.node_id,
            "banned_node_id": second.node_id,
        }
    ]


def test_the_console_shows_a_token_once_and_lists_audits_and_revokes_it(pipeline):
    site, id = pipeline.coordinator, pipeline.coordinator.organisation.pk
    member = create_member(site, "ada", "admin")
    form = {"name": "Wall", "member": member.pk, "days": 7, "vault_ids": [site.vault.pk]}
    stale = browser_of("ada")
    (session := stale.session)["authenticated_at"] = int(time.time()) - 900
    session.save()
    submit_form(stale, "new_token", id, **form)
    assert not ReadToken.objects.exists()
    ada = recently_logged_in("ada")
    [secret] = re.findall(r"quorate_read_\w+", response_text(submit_form(ada, "new_token", id, **form)))
    token = ReadToken.objects.get(vault_ids=[str(site.vault.pk)])
    assert secret[-64:] not in database_snapshot()
    assert send_bearer(secret, "GET", "/v2/vaults").status == 200
    assert token.secret_hash not in response_text(
        ada.get(reverse("admin:vaults_readtoken_change", args=[token.pk]))
    )
    listed = words(ada.get(submit_form(ada, "revoke_token", token.pk).url))
    assert re.search(f"Wall.* {site.vault.name} revoked", listed)
    assert send_bearer(secret, "GET", "/v2/vaults").status == 401
    assert re.search("revoked the read-only token .?Wall", words(ada.get(reverse("desk:log", args=[id]))))
