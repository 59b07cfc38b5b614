"""A vault that switches to a proved history, and requests that former holders invent for it."""

import json
import uuid
from base64 import b64encode
from dataclasses import replace
from unittest.mock import patch

import pytest
from django.db import transaction

from mpc.certificate import Certificate, activated_message, prepared_message
from signers.checks.history.proved_history import ProvedHistory
from signers.coordinator.responses import HistoryDocuments
from tests.signers.world import now_ms
from tests.tss.restore.helpers import (
    add_nodes,
    only,
    succeed_with_consent,
)
from tss.documents import load_certificate, parse_intent, parse_manifest, parse_policy
from tss.models import HistoryEntry, ShareSet
from vaults.models import Vault
from wire.ceremonies.ceremony_context import session_context
from wire.intents.intent import GroupReference, RetiredSets
from wire.votes.approval import APPROVE, NodeApproval

SPARE_HOLDERS = ("Dave", "Erin")


@pytest.fixture
def site(unproved_vault):
    add_nodes(unproved_vault, *SPARE_HOLDERS)
    return unproved_vault


def active_set(group):
    return ShareSet.objects.get(group=group, active=True)


def switch(site):
    with only(site, "Alice", "Bob", "Carol"):
        return succeed_with_consent(site, "PolicyChange", policy={"erase_grace": 2000}, prove_history=True)


def forge(site, names, intent, **texts):
    """Return a completed request that these nodes have approved with their identity keys alone."""
    identities = [site.nodes[name].identity for name in names]
    votes = [
        NodeApproval(intent.digest(), APPROVE, each.node_id, now_ms()).signed_by(each.sign).to_json()
        for each in identities
    ]
    fields = {"intent": intent.encode().decode(), "decisions": votes, "new_policy": "", "certificate": ""}
    return HistoryDocuments.from_json(fields | texts, "entry")


def invent(site, like, type, source, roster, replaced=b""):
    """Return a request in which the holders of `roster` deal it from `source`, with identity keys alone.

    `source` is a roster with its certificate, and `replaced` is the hash of the target's previous set.
    """
    (dealers, certificate), policy = source, Vault.objects.get().policy
    intent = replace(
        parse_intent(like.intent),
        type=type,
        request_id=f"{uuid.uuid4().int:040}"[:32],
        eligible=dealers.node_ids,
        policy_hash=parse_policy(policy).hash(),
        source=GroupReference.of(dealers, certificate.hash()),
        target=GroupReference.of(roster, replaced),
        retires=(RetiredSets(roster.group_id, roster.epoch - 1, replaced),) if replaced else (),
        replaces=(),
    )
    context = session_context(intent, roster, dealers, 1, list(roster.node_ids))
    curves = certificate.statement.curves
    curves = tuple(replace(each, public_shares=each.public_shares[: roster.participants]) for each in curves)
    statement = replace(certificate.statement, context=context, curves=curves)
    names = {node.identity.node_id: name for name, node in site.nodes.items()}
    signers = [site.nodes[names[each.node_id]].identity.sign for each in context.participants]
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    activated = tuple(sign(activated_message(statement, prepared)) for sign in signers)
    return forge(
        site,
        [names[each] for each in roster.node_ids],
        intent,
        manifest=roster.encode().decode(),
        source_manifest=dealers.encode().decode(),
        policy=policy,
        certificate=b64encode(Certificate(statement, prepared, activated).encode()).decode(),
    )


def roster_and_certificate(share_set):
    return parse_manifest(share_set.manifest), load_certificate(share_set.certificate_hash)


def invent_dealing(site, type, source, target, like, holders=()):
    """Return a request in which all or the named holders of `source` deal themselves `target` anew."""
    dealers = roster_and_certificate(source)
    cards = tuple(dealers[0].card_of(site.nodes[name].identity.node_id) for name in holders)
    roster = replace(
        parse_manifest(target.manifest), epoch=target.epoch + 1, holders=cards or dealers[0].holders
    )
    return invent(site, like, type, dealers, roster, bytes.fromhex(target.certificate_hash))


def withhold_switch(site):
    """Return a switch that the Main group has approved, and that neither a node nor the database has."""
    dump = transaction.savepoint_create()
    with patch.object(ProvedHistory, "add_verified", return_value={}):
        switch(site)
    entry = HistoryDocuments.from_json(json.loads(HistoryEntry.objects.get().content), "entry")
    transaction.savepoint_rollback(dump)
    return entry
