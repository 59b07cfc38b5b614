"""A device for rules 2 that checks and erases nothing, so that every refusal is the wallet signer's."""

import json
import time
from dataclasses import replace
from uuid import uuid4

from chains.wallet_chains import get_wallet_chain
from mpc import share_proof
from mpc.export import ExportContext, seal_shares
from mpc.protocol import BROADCAST
from mpc.xpub import ExtendedPublicKey
from signers.errors import NodeError
from signers.rooms.errors import CeremonyFailed
from signers.rooms.party import RoomParty
from signers.rooms.relay_client import RoomConnection
from signers.rooms.room_channel import RoomChannel
from signers.wallets import pair_protocols
from signers.wallets.stored_wallet import root_key_of
from wire.wallets import wallet_state
from wire.wallets.room import parse_party_id
from wire.wallets.wallet_state import DeviceOrder, Hello, Opening, ProvedOrder, SavedSets, WalletState


def hash_of(held):
    return held.share.statement.certificate_hash().hex()


def id_of(held):
    return wallet_state.share_set_id(held.share.statement.context.participants[1].node_id)


class UserWallet:
    """One wallet of a user. `service` has a `relay`, an `owner`, and `open_room`, which returns a hello."""

    def __init__(self, service, chain="SVM", wallet_id=""):
        self.service, self.chain, self.id = service, chain, wallet_id or str(uuid4())
        self.certificates = {}

    def create(self, **terms):
        self.device, self.backup = self.run("create", **terms)
        return self

    def open(self, operation, **options):
        return Room(self, self.service.open_room(self, operation, **options))

    def run(self, operation, *sets, **terms):
        return self.open(operation).run(*sets, **terms)

    def add_device(self):
        return self.run("restore", self.backup)[0]

    def signs(self, held):
        """Sign with a set. The signing machine verifies the signature against the wallet's key."""
        return len(self.run("sign", held, message="hello").signatures) == 1

    @property
    def hello(self):
        return self.open("status").hello

    @property
    def state(self):
        return WalletState.from_stored(self.hello.state)


class Room:
    """The device's side of a room. `tamper` sees and can replace the body of each round before it is sent."""

    def __init__(self, wallet, text):
        self.wallet, self.text, self.hello = wallet, text, Hello.from_stored(text)
        self.opening, self.party = Opening.from_text(self.hello.opening), RoomParty.generate()

    def run(self, acting=None, backup=None, *, tamper=lambda round, body: body, **terms):
        service, operation = self.wallet.service, self.opening.operation
        self._tamper, parties = tamper, [RoomParty.generate() for _ in operation.deals]
        counter = WalletState.from_stored(self.hello.state).counter if self.hello.state else 0
        names = tuple(party.name for party in parties)
        order = replace(
            DeviceOrder(*service.owner, counter, hash_of(acting) if acting else "", names), **terms
        )
        channel_id, text = wallet_state.channel_id(self.text, self.party.name), order.encode().decode()
        digest = wallet_state.order_digest(channel_id, text)
        connection = RoomConnection(service.relay, self.opening.room_id, self.party, time.monotonic() + 30)
        roster = tuple(sorted((self.party.name, self.hello.party)))
        self._channel, self._unsent = RoomChannel(connection, roster, channel_id, wallet_state.PROTOCOL), ()
        proof = share_proof.prove(acting.share, digest) if acting else parties[0].sign(digest)
        proved = ProvedOrder(text, proof, share_proof.prove(backup.share, digest) if backup else b"")
        self._queue(0, json.dumps(proved.to_json()).encode())
        chain = get_wallet_chain(self.wallet.chain)
        if operation == "sign":
            root = ExtendedPublicKey.parse(root_key_of(acting.share.statement), chain.curve)
            item = chain.signing_item(order.message, formatted=order.formatted, root=root)
            return pair_protocols.sign(
                self._exchange, digest, chain.protocol, item, acting, lambda _, machine, x: machine.receive(x)
            )
        if operation == "export":
            statement, key = acting.share.statement, parse_party_id(self.party.name)[1]
            context = ExportContext("wallet", digest, statement.certificate_hash(), key, (chain.curve,))
            sealed = {1: seal_shares(context, acting.share, bytes(32)), 2: self._exchange(1)}
            return self.party.open_export(context, statement, sealed)[0]
        self.dealt = []
        for number, (kind, party) in enumerate(zip(operation.deals, parties, strict=True)):
            receivers, source = (
                (party.name, self.hello.new_parties[number]),
                acting and acting.share.statement,
            )
            context = wallet_state.dealing_context(digest, number, kind, chain.curve, receivers, source)
            held, certificate = pair_protocols.deal(self._exchange, number, context, party, acting)
            self.wallet.certificates[hash_of(held)], acting = certificate, acting or held
            self.dealt.append(held)
        if self.dealt:
            files = (hash_of(self.dealt[-1]),) if "backup" in operation.deals else ()
            self._queue(9, SavedSets(tuple(map(hash_of, self.dealt)), files).encode())
        result = json.loads(self._exchange(10))
        return self.dealt or result

    def _queue(self, round, body):
        self._unsent += self._channel.seal(round, {BROADCAST: self._tamper(round, body)})

    def _exchange(self, round, body=None):
        if body is not None:
            self._queue(round, body)
        envelopes, self._unsent = self._unsent, ()
        try:
            (answer,) = self._channel.exchange(round, envelopes).values()
        except CeremonyFailed as error:
            code = error.message.split(": ")[1] if error.code == "peer_left" else error.code
            raise NodeError(code, error.message) from None
        return answer


def before(number, action):
    """Return a `tamper` function that runs `action` before the device sends this round."""

    def tamper(round, body):
        if round == number:
            action()
        return body

    return tamper
