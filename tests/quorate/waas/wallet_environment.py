"""A wallet environment with a user, and a wallet signer that the test drives. Ceremonies are real and run in
memory.
"""

import asyncio
import json
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from chains.wallet_chains import get_wallet_chain
from mpc.certificate import Certificate
from mpc.keyshare import KeyShare
from mpc.session import KEYGEN, RESHARE, Dealer, Participant, SessionContext, Sign
from product import VERSION
from quorate.waas import embedded_issuer
from quorate.waas.models import Ceremony, Environment, ShareSet
from quorate.waas.services import environments
from tests.mpc import ceremony
from tests.quorate.relay.parties import RoomParty
from tests.tss.node_api_client import base64, post_as_node
from tests.tss.simulation import SimulatedSigner
from tests.vaults.client import ApiReply, SignedApiRequest, send
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Organisation
from wire.codec.canonical_json import canonical_bytes
from wire.wallets.room_session import session_digest
from wire.wallets.wallet_order import DOMAIN, ROLE, WalletOperation, WalletOrder

ACTOR = Actor.system("tests")
SIGNER_PATH = "/node/v1/wallets"
NOBODY = "95b11417-f18f-457f-8804-68e361f9164f"


@dataclass
class ShareSetHolders:
    """The parties of one share set in index order, and their shares by index."""

    parties: list[RoomParty]
    shares: dict[int, KeyShare]
    certificate: Certificate


@dataclass
class WalletTestEnvironment:
    """Everything that a wallet request needs. `parties` holds the user's and the signer's parties by id."""

    organisation: Organisation
    signer: SimulatedSigner
    environment: Environment
    parties: dict[str, RoomParty] = field(default_factory=dict)
    sets: dict[str, ShareSetHolders] = field(default_factory=dict)

    @classmethod
    def make(cls, *, custodial: bool = False) -> WalletTestEnvironment:
        organisation = vaults.create_organisation(actor=ACTOR, name="Wallets")
        signer = SimulatedSigner("wallet signer")
        code = vaults.create_enrolment_code(actor=ACTOR, organisation=organisation, name=signer.name)
        node = vaults.enrol_node(code=code, holder_card=signer.card.to_json(), software=VERSION)
        environment = environments.create_environment(
            actor=ACTOR, organisation=organisation, name="Shop", signer=node, custodial=custodial
        )
        environments.add_issuer(actor=ACTOR, environment=environment, issuer=embedded_issuer.get_issuer())
        return cls(organisation, signer, environment)

    # The user's side.

    def token(self, subject: str = "alice", lifetime_s: int = 600) -> str:
        return embedded_issuer.issue_token(
            environment=self.environment, subject=subject, lifetime_s=lifetime_s
        )

    def call(
        self, path: str, body: Any = None, *, method: str = "POST", subject: str = "alice", **headers: str
    ) -> ApiReply:
        """Send a request under the environment's /waas. `body` is JSON or bytes; in header names, "_" stands
        for "-".
        """
        content = body if isinstance(body, bytes) else b"" if body is None else json.dumps(body).encode()
        given = {"Authorization": f"Bearer {self.token(subject)}", "Content-Type": "application/json"}
        given |= {name.replace("_", "-"): value for name, value in headers.items()}
        full_path = f"/api/v0/sdk/{self.environment.pk}/waas/{path}".replace("waas/../", "")
        return send(SignedApiRequest(method, full_path, "", content, given))

    def client_ids(self, count: int = 1) -> list[str]:
        return [self._party() for _ in range(count)]

    def wallet(self, *, chain: str = "EVM", subject: str = "alice", **body: Any) -> str:
        """Create a wallet with an active share set and return its id."""
        asked = {"chain": chain, "clientKeygenIds": self.client_ids(), **body}
        room = self.opened("create", asked, subject=subject, X_Idempotency_Key=f"{time.monotonic_ns()}")
        self.finish()
        wallet_id: str = room["walletId"]
        backup = {"shareSetId": room["shareSetId"], "locations": []}
        reply = self.call(f"{wallet_id}/keyShares/backup/locations", backup, subject=subject)
        assert reply.status == 200, reply.body
        self.sync(activated=[each["share_set"] for each in self.sync()["activations"]])
        return wallet_id

    def opened(self, path: str, body: Any = None, **options: Any) -> Any:
        """Open a room and return the response. The request is rejected until the signer has joined, so it is
        sent twice.
        """
        assert self.call(path, body, **options).status == 422
        self.join()
        reply = self.call(path, body, **options)
        assert reply.status == 200, reply.body
        return reply.json

    # The signer's side.

    def sync(self, **fields: Any) -> dict[str, Any]:
        empty: dict[str, Any] = {"running": [], "activated": [], "reports": []}
        content = canonical_bytes({"software": VERSION, "wait_ms": 0} | empty | fields)
        status, answer = asyncio.run(post_as_node(self.signer, SIGNER_PATH, content))
        assert status == 200, answer
        return answer

    def report(self, ceremony_id: str, state: str, **fields: Any) -> list[Any]:
        """Report a ceremony's state and return the coordinator's errors."""
        empty: dict[str, Any] = {"server_ids": [], "new_server_ids": []}
        empty |= dict.fromkeys(("certificate", "code", "detail", "party"), "")
        item = {"ceremony_id": ceremony_id, "state": state} | empty | fields
        errors: list[Any] = self.sync(reports=[item])["errors"]
        return errors

    def join(self) -> None:
        """Let the signer's parties join every room that waits for them."""
        for each in self.sync()["ceremonies"]:
            order = WalletOrder.parse(each["order"].encode())
            known = self.sets.get(order.share_set)
            old = {party.name for party in known.parties} - set(order.client_ids) if known else set()
            ids = sorted(old) or [self._party() for _ in range(order.server_shares)]
            assert self.report(each["ceremony_id"], "joined", server_ids=ids) == []

    def finish(self) -> None:
        """Run every ceremony that creates shares, and report its success."""
        for each in self.sync()["ceremonies"]:
            order = WalletOrder.parse(each["order"].encode())
            server_ids = self._server_ids(each["ceremony_id"])
            certificate = self.run(order, server_ids).certificate.encode()
            assert self.report(each["ceremony_id"], "succeeded", certificate=base64(certificate)) == []

    def run(self, order: WalletOrder, server_ids: Iterable[str], **changes: Any) -> ShareSetHolders:
        """Run the ceremony of `order` among the client's parties and the signer's parties `server_ids`."""
        parties = [self.parties[each] for each in sorted((*order.client_ids, *server_ids))]
        source = self.sets.get(order.share_set)
        run = WalletCeremony(_context(order, parties, source, **changes), *_held(source, order))
        run.parties = parties
        run.run_until(4)
        made = ShareSetHolders(parties, run.shares, run.certificate)
        self.sets[run.statement.certificate_hash().hex()] = made
        return made

    def _server_ids(self, ceremony_id: str) -> list[str]:
        ids: list[str] = Ceremony.objects.get(pk=ceremony_id).server_ids
        return ids

    def _party(self) -> str:
        party = RoomParty()
        self.parties[party.name] = party
        return party.name


class WalletCeremony(ceremony.Ceremony):
    """A ceremony whose participants are the parties of a room."""

    parties: list[RoomParty]

    def signer(self, index: int) -> Sign:
        return self.parties[index - 1].sign


def _context(
    order: WalletOrder, parties: list[RoomParty], source: ShareSetHolders | None, **changes: Any
) -> SessionContext:
    protocol = RESHARE if order.operation in (WalletOperation.REFRESH, WalletOperation.RESHARE) else KEYGEN
    previous = source.certificate if source else None
    dealers = range(1, previous.statement.context.threshold + 1) if previous else ()
    fields: dict[str, Any] = {
        "domain": DOMAIN,
        "protocol": protocol,
        "digest": session_digest(
            domain=DOMAIN,
            role=ROLE,
            protocol=protocol,
            room_id=order.room_id,
            roster=[party.name for party in parties],
            binding=order.encode(),
        ),
        "attempt": 1,
        "role": ROLE,
        "epoch": previous.statement.context.epoch + 1 if previous else 1,
        "manifest_hash": bytes(32),
        "previous_certificate_hash": previous.hash() if previous else b"",
        "threshold": order.threshold,
        "participants": tuple(
            Participant(index, party.name, party.verify_key) for index, party in enumerate(parties, start=1)
        ),
        "curves": (get_wallet_chain(order.chain, order.address_type).curve,),
        "dealers": tuple(Dealer(index, index) for index in dealers),
    }
    return SessionContext(**(fields | changes))


def _held(source: ShareSetHolders | None, order: WalletOrder) -> tuple[Any, dict[int, KeyShare]]:
    if source is None:
        return None, {}
    threshold = source.certificate.statement.context.threshold
    return source.certificate.statement, {index: source.shares[index] for index in range(1, threshold + 1)}


def share_set_states(wallet_id: str) -> list[str]:
    """Return the states of the wallet's share sets, oldest first."""
    sets = ShareSet.objects.filter(wallet__pk=wallet_id).order_by("created_at")
    return list(sets.values_list("state", flat=True))


def status_and_code(reply: ApiReply) -> tuple[int, str]:
    """Check the error's shape and return its status and code. Only 404 and 422 have a code."""
    assert reply.json["error"]
    assert set(reply.json) == ({"error", "code"} if reply.status in (404, 422) else {"error"})
    return reply.status, reply.json.get("code", "")


def active_share_set(wallet_id: str) -> str:
    return str(ShareSet.objects.get(wallet__pk=wallet_id, state="active").pk)
