"""Tests of what the wallet signer and the user's device refuse, whatever the coordinator tells them."""

import time
from contextlib import closing
from hashlib import sha256
from pathlib import Path
from typing import Any
from uuid import uuid4

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from signers.errors import NodeError, RefusalError
from signers.rooms.key_store import RoomKeyStore
from signers.rooms.relay_client import HttpRelay
from signers.store.engine.database import NodeDatabase, PerThreadDatabase
from signers.store.engine.encryption import DataKey
from signers.store.engine.opening import open_database
from signers.store.engine.schema import migrate
from signers.wallets.authorization import authorize_ceremony
from signers.wallets.device import DeviceParams, WalletDevice
from signers.wallets.records import WalletRecords
from signers.wallets.rules import load_rules
from signers.wallets.sync_messages import WalletCeremonyRequest
from tests.refusals import refusal_code
from tests.signers.wallets.sample_rules import ENVIRONMENT, KEY, SET, STRANGER, WALLET, rules_text
from wire.wallets.wallet_order import DOMAIN, RoomInvitation, WalletOperation, WalletOrder

NOW = int(time.time())


def token(key: Ed25519PrivateKey = KEY, **changes: Any) -> str:
    claims = {
        "iss": "shop",
        "sub": "alice",
        "jti": uuid4().hex,
        "exp": NOW + 600,
        "environment_id": ENVIRONMENT,
    }
    return jwt.encode(claims | changes, jwt.Key.load(key, "EdDSA"))


def order(operation: WalletOperation = WalletOperation.REFRESH, **changes: Any) -> WalletOrder:
    made = {"threshold": 2, "client_ids": ("phone",), "server_shares": 1} if operation.makes_shares else {}
    fields: dict[str, Any] = {
        "operation": operation,
        "environment_id": ENVIRONMENT,
        "wallet_id": WALLET,
        "room_id": str(uuid4()),
        "chain": "EVM",
        "share_set": "" if operation is WalletOperation.CREATE else SET,
    }
    return WalletOrder(**(fields | made | changes))


def sign_order(message: str, **changes: Any) -> WalletOrder:
    return order(WalletOperation.SIGN, message_hash=sha256(message.encode()).hexdigest(), **changes)


class Signer:
    """Rules and records of a wallet signer that has a wallet of alice's."""

    def __init__(self, folder: Path) -> None:
        self.rules_path = folder / "wallets.toml"
        self.rules_path.write_text(rules_text("create", "refresh", "sign"))
        database = open_database(folder)
        migrate(database)
        self.database = database
        self.book = WalletRecords(database)
        self.ask(order(WalletOperation.CREATE), token())

    def ask(self, wanted: WalletOrder, text: str, message: str = "") -> None:
        authorize_ceremony(
            WalletCeremonyRequest("1", wanted, message, text), load_rules(self.rules_path), self.book, NOW
        )

    def refusal(self, wanted: WalletOrder, text: str, message: str = "") -> str:
        with pytest.raises(RefusalError) as refused:
            self.ask(wanted, text, message)
        return refused.value.code


@pytest.fixture
def signer(tmp_path: Path) -> Signer:
    return Signer(tmp_path)


@pytest.mark.core
def test_R32_forged_expired_and_foreign_tokens_are_refused(signer: Signer) -> None:
    """The coordinator cannot forge a token: it has no issuer's key, and the signer has its own issuers."""
    assert signer.refusal(order(), token(STRANGER)) == "token_bad_signature"
    assert signer.refusal(order(), token(iss="site")) == "token_unknown_issuer"
    assert signer.refusal(order(), token(exp=NOW)) == "token_expired"
    assert signer.refusal(order(), token(environment_id=str(uuid4()))) == "token_foreign"
    assert signer.refusal(order(), "") == "token_malformed"
    assert signer.refusal(order(), token(sub="mallory")) == "wallet_unknown"
    assert signer.refusal(order(wallet_id=str(uuid4())), token()) == "wallet_unknown"
    assert signer.refusal(order(environment_id=str(uuid4())), token()) == "environment_unknown"
    signer.ask(order(), token())


def test_R32_a_token_starts_only_a_limited_number_of_ceremonies(signer: Signer) -> None:
    used, first = token(), order()
    signer.ask(first, used)
    signer.ask(order(), used)
    assert signer.refusal(order(), used) == "token_used"
    # After a crash the same ceremony is offered again.
    signer.ask(first, used)
    signer.ask(order(), token())


@pytest.mark.core
def test_R32_a_used_token_cannot_authorize_another_message_in_the_same_room(signer: Signer) -> None:
    """A coordinator that is taken over names the room again, and another message."""
    signer.rules_path.write_text(rules_text("sign", ceremonies=1))
    used, first = token(), sign_order("hello")
    signer.ask(first, used, "hello")
    other = sign_order("all my money", room_id=first.room_id)
    assert signer.refusal(other, used, "all my money") == "token_used"
    signer.ask(first, used, "hello")


def test_R32_an_existing_wallet_cannot_be_created_again_by_any_user(signer: Signer) -> None:
    assert signer.refusal(order(WalletOperation.CREATE), token(sub="mallory")) == "wallet_unknown"
    signer.database.execute("UPDATE wallets SET share_set = ?", (SET,))
    assert signer.refusal(order(WalletOperation.CREATE), token()) == "wallet_exists"


@pytest.mark.core
def test_R18_a_sign_order_needs_the_users_message_and_an_allowed_operation(signer: Signer) -> None:
    signer.ask(sign_order("hello"), token(), "hello")
    assert signer.refusal(sign_order("hello"), token(), "all my money") == "message_differs"
    digest = "ab" * 32
    assert signer.refusal(sign_order(digest, formatted=True), token(), digest) == "operation_not_allowed"
    signer.rules_path.write_text(rules_text("sign-digest"))
    signer.ask(sign_order(digest, formatted=True), token(), digest)
    assert signer.refusal(sign_order("hello"), token(), "hello") == "operation_not_allowed"


@pytest.mark.security
def test_R32_a_wallet_belongs_to_the_subject_of_one_issuer(signer: Signer, tmp_path: Path) -> None:
    text = signer.rules_path.read_text()
    signer.rules_path.write_text(
        text + text[text.index("[[environment.issuer]]") :].replace('"shop"', '"partner"')
    )
    for wanted in (order(), order(WalletOperation.CREATE)):
        assert signer.refusal(wanted, token(iss="partner")) == "wallet_unknown"
    # An earlier release stored no issuer, and no token may take such a wallet away from its owner.
    with closing(open_database(tmp_path)) as database:
        database.execute("DELETE FROM wallet_records")
    signer.ask(order(WalletOperation.CREATE), token(iss="partner"))
    signer.ask(order(), token())


@pytest.mark.core
@pytest.mark.security
@pytest.mark.parametrize("version", [1, 2])
def test_a_threshold_of_client_shares_is_an_export_in_every_version(signer: Signer, version: int) -> None:
    operations, both = ("create", "import", "refresh", "reshare"), ("phone", "laptop")
    exports = [
        order(WalletOperation.CREATE, client_ids=both),
        order(WalletOperation.RESHARE, client_ids=both, old_threshold=2),
    ]
    signer.rules_path = signer.rules_path.with_name("other.toml")
    signer.rules_path.write_text(rules_text(*operations, version=version))
    assert {signer.refusal(wanted, token()) for wanted in exports} == {"operation_not_allowed"}
    signer.ask(order(WalletOperation.CREATE, client_ids=both, threshold=3), token())
    signer.ask(order(WalletOperation.IMPORT, client_ids=both, share_set=""), token())
    signer.ask(order(client_ids=both), token())
    signer.rules_path.write_text(rules_text(*operations, "export", version=version))
    for wanted in exports:
        signer.ask(wanted, token())


def test_without_rules_everything_is_refused(signer: Signer) -> None:
    signer.rules_path.unlink()
    assert signer.refusal(order(), token()) == "environment_unknown"


@pytest.mark.core
@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("version = 2", "version = 3"),
        ('["create"]', '["everything"]'),
        ("ceremonies_per_token = 2", "ceremonies_per_token = 0"),
        ("ceremonies_per_token = 2", "ceremonies_per_tokens = 2"),
        ("EdDSA", "HS256"),
        ("BEGIN PUBLIC", "BEGIN"),
    ],
)
def test_invalid_wallet_rules_are_refused_as_bad_policy(tmp_path: Path, before: str, after: str) -> None:
    text = rules_text("create").replace("'", '"')
    assert before in text
    (tmp_path / "wallets.toml").write_text(text.replace(before, after))
    with pytest.raises(NodeError) as refused:
        load_rules(tmp_path / "wallets.toml")
    assert refused.value.code == "bad_policy"


class LyingCoordinator(HttpRelay):
    """A coordinator that reports any chosen purpose for a room."""

    def __init__(self) -> None:
        super().__init__("http://127.0.0.1:1")
        self.says = ""

    def fetch_purpose(self, room_id: str) -> str:
        return self.says


@pytest.fixture
def messages_shown() -> list[str]:
    return []


@pytest.fixture
def phone(tmp_path: Path, messages_shown: list[str]) -> tuple[LyingCoordinator, WalletDevice]:
    def connect() -> NodeDatabase:
        return open_database(tmp_path)

    coordinator = LyingCoordinator()
    database = PerThreadDatabase(connect)
    migrate(database)
    keys = RoomKeyStore(database, DataKey(bytes(32)), domain=DOMAIN, holder="phone")
    return coordinator, WalletDevice(keys, coordinator, 1, messages_shown.append)


def join_refusal(
    phone: tuple[LyingCoordinator, WalletDevice],
    wanted: WalletOrder | str,
    wish: DeviceParams,
    *server_ids: str,
) -> str:
    coordinator, device = phone
    coordinator.says = (
        RoomInvitation(wanted, server_ids).encode().decode() if isinstance(wanted, WalletOrder) else wanted
    )
    room = wanted.room_id if isinstance(wanted, WalletOrder) else "room"
    return refusal_code(NodeError, device.join, room, wish)


@pytest.mark.core
def test_the_device_refuses_an_order_that_does_not_match_its_own_message(
    phone: tuple[LyingCoordinator, WalletDevice],
) -> None:
    assert join_refusal(phone, sign_order("all my money"), DeviceParams()) == "message_missing"
    assert join_refusal(phone, sign_order("all my money"), DeviceParams("hello")) == "other_message"
    assert (
        join_refusal(phone, sign_order("ab" * 32, formatted=True), DeviceParams("ab" * 32)) == "other_message"
    )
    assert join_refusal(phone, order(), DeviceParams("hello")) == "other_purpose"
    assert join_refusal(phone, "", DeviceParams()) == "no_invitation"
    assert join_refusal(phone, "{}", DeviceParams()) == "bad_invitation"


@pytest.mark.core
def test_R32_the_device_refuses_a_roster_in_which_other_parties_reach_the_threshold(
    phone: tuple[LyingCoordinator, WalletDevice],
) -> None:
    """A coordinator that names itself as the user's other devices, or as more of the server's parties."""
    _, device = phone
    (own,) = device.create_parties(1)
    crowd = order(WalletOperation.CREATE, client_ids=(own, "site 1"), server_shares=1)
    assert join_refusal(phone, crowd, DeviceParams(), "site 2") == "too_many_others"
    crowd = order(WalletOperation.CREATE, client_ids=(own,), server_shares=1)
    assert join_refusal(phone, crowd, DeviceParams(), "site 1", "site 2") == "too_many_others"
    # With the user's word for the other device it goes on, and finds no relay here.
    mine = order(WalletOperation.CREATE, client_ids=(own, "laptop"), server_shares=1)
    assert join_refusal(phone, mine, DeviceParams(own=("laptop",), signer="quo"), "server") == "timed_out"
    assert (
        join_refusal(phone, order(WalletOperation.CREATE, client_ids=("site 1",)), DeviceParams(), "site 2")
        == "not_invited"
    )


@pytest.mark.core
def test_the_device_shows_the_address_of_a_key_before_importing_it(
    phone: tuple[LyingCoordinator, WalletDevice], messages_shown: list[str]
) -> None:
    wanted = order(WalletOperation.IMPORT, share_set="")
    wish = DeviceParams(
        private_key="xpub661MyMwAqRbcFtXgS5sYJABqqG9YLmC4Q1Rdap9gSE8NqtwybGhePY2gZ29ESFjqJoCu1Rupje8YtGqsefD265TMg7usUDFdp6W1EGMcet8"
    )
    assert (join_refusal(phone, wanted, wish), messages_shown) == ("bad_private_key", [])
    assert join_refusal(phone, wanted, DeviceParams(private_key=f"{1:064x}")) == "not_invited"
    assert "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf" in messages_shown[0]


@pytest.mark.core
def test_a_device_without_a_share_refuses_an_export(phone: tuple[LyingCoordinator, WalletDevice]) -> None:
    wanted = order(WalletOperation.EXPORT, recipient="site")
    assert join_refusal(phone, wanted, DeviceParams(export=True)) == "no_share"
