"""The sync request of a wallet signer, which reports on its ceremonies and receives new work.

The signer trusts nothing in the response. It verifies the user's token and every party's signature itself
(R32).
"""

import logging
from base64 import b64decode
from collections.abc import Sequence
from dataclasses import dataclass, field

from django.db import IntegrityError
from django.db.models import F, Sum
from django.utils import timezone

from chains.wallet_chains import ChainError
from foundation.runtime import pubsub
from mpc.certificate import MAX_CERTIFICATE_BYTES
from mpc.errors import MPCError
from quorate.waas.models import Ceremony, CeremonyState, Environment, ShareSet, ShareSetState, Wallet
from quorate.waas.services import outcomes, second_copies, states
from quorate.waas.services.backups import activation_key
from quorate.waas.services.outcomes import InvalidReportError
from tss.nodes import handlers, last_seen
from vaults.models import Node
from vaults.selectors import parse_id
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.node_api.node_api_limits import MAX_CODE, MAX_REASON, MAX_WAIT_MS, MAX_WALLET_ITEMS
from wire.wallets.room import MAX_PARTY_ID
from wire.wallets.wallet_report import (
    MAX_REPORTS,
    MAX_WANTED,
    NO_STORE,
    STORE_DOWN,
    STORE_OK,
    CopyRequest,
    WalletReport,
)
from wire.wallets.wallet_state import MAX_SIGNED

logger = logging.getLogger("quorate.api")

JOINED, SUCCEEDED, FAILED = "joined", "succeeded", "failed"


@dataclass(frozen=True)
class WalletSignerWork:
    """The work for a wallet signer: ceremonies to join, and newly activated share sets. Falsy when empty."""

    ceremonies: list[Json] = field(default_factory=list)
    activations: list[Json] = field(default_factory=list)

    def __bool__(self) -> bool:
        return bool(self.ceremonies or self.activations)


@dataclass(frozen=True)
class WalletSignerSync:
    """A sync request whose reports have been stored. `running` lists the ceremonies that the signer knows."""

    node: Node
    running: tuple[str, ...]
    wait_ms: int
    errors: list[Json]
    only_reports: bool

    def read_work(self) -> WalletSignerWork:
        """Return the ceremonies and activations that the signer has not seen yet."""
        if self.only_reports:
            # A signer of any release takes its work only from its polls.
            return WalletSignerWork()
        # The signer enters an empty room once, after all other rooms, and returns when the user has joined.
        waiting = (
            Ceremony.objects.filter(signer=self.node, state__in=outcomes.RUNNING_STATES)
            .annotate(witness=F("wallet__state"))
            .alias(is_empty=outcomes.has_empty_room())
            .exclude(is_empty=True, state=CeremonyState.OPEN)
            .order_by("is_empty", "created_at")
        )
        sets = ShareSet.objects.filter(
            state=ShareSetState.ACTIVE, wallet__user__environment__signer=self.node
        )
        return WalletSignerWork(
            [
                {
                    "ceremony_id": str(ceremony.pk),
                    "order": ceremony.order,
                    "message": ceremony.message,
                    "token": ceremony.token,
                    "state": ceremony.witness,
                    "open": ceremony.state == CeremonyState.OPEN,
                    **({"new_set_id": str(ceremony.new_set_id)} if ceremony.new_set_id else {}),
                }
                for ceremony in waiting.exclude(pk__in=self.running)[:MAX_WALLET_ITEMS]
            ],
            [
                {
                    "wallet_id": str(share_set.wallet_id),
                    "share_set": share_set.certificate_hash,
                    "token": share_set.activation_token,
                }
                for share_set in sets.exclude(activation_token="").order_by("activated_at")[:MAX_WALLET_ITEMS]
            ],
        )


def store_reports(request: handlers.NodeRequest) -> WalletSignerSync:
    """Authenticate a sync request and store its reports. An invalid report does not affect the others.

    Raises `ServiceError` 2006, 2023, 2024 or 2029.
    """
    node = handlers.authenticate(request)
    with handlers.read_body(request) as fields:
        software = fields.text("software", max_length=32)
        wait_ms = fields.integer("wait_ms", high=MAX_WAIT_MS)
        running = fields.texts("running", max_length=MAX_WALLET_ITEMS)
        activated = fields.hex_list("activated", 32, max_length=MAX_WALLET_ITEMS)
        reports = fields.list("reports", max_length=MAX_WALLET_ITEMS)
    last_seen.update_last_seen(node, software)
    errors = []
    for position, item in enumerate(reports):
        try:
            _store_report(node, FieldReader(item, f"reports[{position}]"))
        except (WireError, InvalidReportError) as error:
            errors.append({"item": f"reports[{position}]", "message": str(error)})
    last_seen.refuse_outdated(node)
    if activated:
        _settle_activations(node, activated, is_done=True)
    return WalletSignerSync(
        node,
        tuple(text for text in running if parse_id(text)),
        wait_ms,
        errors,
        bool(reports) and not wait_ms,
    )


def store_wallets(request: handlers.NodeRequest) -> dict[str, Json]:
    """Copy the records that a wallet signer reports, and return the response. Raises `ServiceError`.

    Only a request without wallets gets the `total`, because that sum reads all of the signer's wallets.
    `wanted` lists the wallets whose backup files the signer should show, among the reported ones if any.
    """
    node = handlers.authenticate(request)
    with handlers.read_body(request) as fields:
        status = fields.text("second_store", choices=("", STORE_OK, STORE_DOWN, NO_STORE), empty=True)
        items = fields.list("wallets", max_length=MAX_REPORTS)
    if status:
        Environment.objects.filter(signer=node).exclude(second_store=status).update(second_store=status)
    listings, reported = {}, []
    for item in items:
        try:
            report = WalletReport.from_json(item, "wallet")
            if listing := states.store_report(signer_id=node.pk, report=report):
                listings[report.wallet_id] = listing.to_json()
            reported.append(report.wallet_id)
        except (WireError, MPCError, ChainError, IntegrityError) as error:
            logger.warning("A wallet of the signer %s was not stored: %s", node.pk, error)
    wallets = Wallet.objects.filter(user__environment__signer=node)
    total = 0 if items else wallets.aggregate(total=Sum("revision", default=0))["total"]
    due = second_copies.due_for_check(wallets.filter(pk__in=reported) if items else wallets)
    wanted = [str(pk) for pk in due.values_list("pk", flat=True)[:MAX_WANTED]]
    return {"total": total, "listings": listings, "wanted": wanted}


def exchange_copy(request: handlers.NodeRequest) -> dict[str, Json]:
    """Compare a wallet's backup files with the signer's copy of them. Raises `ServiceError`."""
    node = handlers.authenticate(request)
    with handlers.read_body(request) as fields:
        shown = CopyRequest.from_fields(fields)
    return second_copies.exchange(signer_id=node.pk, request=shown).to_json()


def _settle_activations(node: Node, digests: Sequence[bytes], *, is_done: bool) -> None:
    """Stop offering these activations. Unless they are done, the user's next request offers them again."""
    hashes = [digest.hex() for digest in digests]
    sets = ShareSet.objects.filter(wallet__user__environment__signer=node, certificate_hash__in=hashes)
    sets.exclude(activation_token="").update(activation_token="", until=None if is_done else timezone.now())
    pubsub.notify(map(activation_key, hashes))


def _store_report(node: Node, fields: FieldReader) -> None:
    """Store one report: a ceremony was joined, has succeeded or has failed, or an activation has failed."""
    if fields.has("not_activated"):
        digest = fields.hex("not_activated", 32)
        fields.end()
        _settle_activations(node, [digest], is_done=False)
        return
    key = parse_id(fields.identifier("ceremony_id"))
    state = fields.text("state", choices=(JOINED, SUCCEEDED, FAILED))
    server_ids = list(fields.texts("server_ids", max_length=100))
    new_server_ids = list(fields.texts("new_server_ids", max_length=100))
    certificate = _parse_certificate(fields)
    code = fields.text("code", max_length=MAX_CODE, empty=True)
    detail = fields.text("detail", max_length=MAX_REASON, empty=True)
    party = fields.text("party", max_length=MAX_PARTY_ID, empty=True)
    hello = fields.text("hello", max_length=MAX_SIGNED) if fields.has("hello") else ""
    fields.end()
    ceremonies = Ceremony.objects.filter(signer=node).select_related("wallet", "new_set")
    ceremony = ceremonies.filter(pk=key).first() if key else None
    if ceremony is None:
        raise InvalidReportError("the ceremony does not exist or belongs to another wallet signer")
    if hello:
        outcomes.record_hello(ceremony=ceremony, text=hello, server_ids=server_ids)
    elif state == JOINED:
        outcomes.record_joined(ceremony=ceremony, server_ids=server_ids, new_server_ids=new_server_ids)
    elif state == SUCCEEDED:
        outcomes.record_success(ceremony=ceremony, certificate=certificate)
    else:
        outcomes.record_failure(ceremony=ceremony, code=code, detail=detail, party=party)


def _parse_certificate(fields: FieldReader) -> bytes:
    text = fields.text("certificate", max_length=4 * MAX_CERTIFICATE_BYTES // 3 + 4, empty=True)
    try:
        return b64decode(text, validate=True)
    except ValueError:
        raise WireError(fields.path("certificate"), "must be base64") from None
