"""The authorization checks that the wallet signer runs before it joins a room (R32)."""

from collections.abc import Mapping
from hashlib import sha256

from mpc.signing import SIGN_ED25519
from signers.errors import Refusal
from signers.wallets.records import Book, WalletRecord
from signers.wallets.rules import SIGN_DIGEST, EnvironmentRules, rules_for
from signers.wallets.sync_messages import Call
from signers.wallets.wallet_shares import chain_of
from wire import user_token
from wire.user_token import TokenError, UserToken
from wire.wallet_order import Operation, WalletOrder

Rules = Mapping[str, EnvironmentRules]


def admit(request: Call, rules: Rules, records: Book, now: int) -> None:
    """Verify that the wallet's user requested this ceremony and that the operator's rules allow it.

    The user's token must come from an issuer that is listed in `rules`. The use of the token is recorded, as
    is the owner of a new wallet. `now` is the Unix time in seconds. Raises `Refusal`.
    """
    order = request.order
    environment_rules = rules_for(rules, order.environment_id)
    token = verify_token(request.token, order.environment_id, environment_rules, now)
    _check_operation(order, environment_rules)
    if sha256(request.message.encode()).hexdigest() != order.message_hash and order.message_hash:
        raise Refusal("message_differs", "the message is not the one that the order has the hash of")
    if order.share_set:
        own_wallet(records, order.wallet_id, token)
    else:
        records.add_wallet(order.wallet_id, token)
        if own_wallet(records, order.wallet_id, token).share_set:
            raise Refusal("wallet_exists", "this wallet has its shares already")
    records.use_token(token, order, environment_rules.ceremonies_per_token, now)


def verify_token(text: str, environment_id: str, rules: EnvironmentRules, now: int) -> UserToken:
    """Verify a user token against the environment's issuers, and return its claims.

    Raises `Refusal` with the code `token_foreign`, or with `token_` followed by the code of the TokenError.
    """
    try:
        token = user_token.verify(text, rules.issuers, now=now)
    except TokenError as error:
        raise Refusal(f"token_{error.code}", f"the token {error}") from None
    if token.environment_id != environment_id:
        raise Refusal("token_foreign", "the token is for another environment")
    return token


def own_wallet(records: Book, wallet_id: str, token: UserToken) -> WalletRecord:
    """Return the wallet if it belongs to the user of `token`. Raises `Refusal` `wallet_unknown` otherwise."""
    wallet = records.wallet(wallet_id)
    if wallet is None or (wallet.environment_id, wallet.subject) != (token.environment_id, token.subject):
        raise Refusal("wallet_unknown", "this user has no such wallet here")
    return wallet


def _check_operation(order: WalletOrder, rules: EnvironmentRules) -> None:
    """Raise `Refusal` unless the environment's rules allow the order's operation."""
    name: str = order.operation
    # A bare digest needs its own permission, because nobody can tell what it authorizes (R18).
    if order.operation is Operation.SIGN and order.formatted and chain_of(order).protocol != SIGN_ED25519:
        name = SIGN_DIGEST
    if name not in rules.operations:
        raise Refusal("operation_not_allowed", f"wallets.toml allows no {name} in this environment")
