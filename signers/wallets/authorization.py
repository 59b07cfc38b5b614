"""The authorization checks that the wallet signer runs before it joins a room (R32)."""

from collections.abc import Mapping
from hashlib import sha256

from mpc.signing import SIGN_ED25519
from signers.errors import RefusalError
from signers.wallets.records import WalletRecord, WalletRecords
from signers.wallets.rules import SIGN_DIGEST, EnvironmentRules, rules_for
from signers.wallets.sync_messages import WalletCeremonyRequest
from signers.wallets.wallet_shares import order_chain
from wire.wallets import user_token
from wire.wallets.user_token import TokenError, UserToken
from wire.wallets.wallet_order import WalletOperation, WalletOrder

RulesByEnvironment = Mapping[str, EnvironmentRules]


def authorize_ceremony(
    request: WalletCeremonyRequest, rules: RulesByEnvironment, records: WalletRecords, now: int
) -> None:
    """Verify that the wallet's user requested this ceremony and that the operator's rules allow it.

    The user's token must come from an issuer that is listed in `rules`. The use of the token is recorded, as
    is the owner of a new wallet. `now` is the Unix time in seconds. Raises `RefusalError`.
    """
    order = request.order
    environment_rules = rules_for(rules, order.environment_id)
    token = verify_token(request.token, order.environment_id, environment_rules, now)
    _check_operation(order, environment_rules)
    if sha256(request.message.encode()).hexdigest() != order.message_hash and order.message_hash:
        raise RefusalError("message_differs", "the message does not match the message hash in the order")
    if order.share_set:
        require_wallet_owner(records, order.wallet_id, token)
    else:
        records.add_wallet(order.wallet_id, token)
        if require_wallet_owner(records, order.wallet_id, token).share_set:
            raise RefusalError("wallet_exists", "this wallet already has shares")
    records.record_token_use(token, order, environment_rules.ceremonies_per_token, now)


def verify_token(text: str, environment_id: str, rules: EnvironmentRules, now: int) -> UserToken:
    """Verify a user token against the environment's issuers, and return its claims.

    Raises `RefusalError` with the code `token_foreign`, or with `token_` followed by the code of the
    TokenError.
    """
    try:
        token = user_token.verify(text, rules.issuers, now=now)
    except TokenError as error:
        raise RefusalError(f"token_{error.code}", f"the token {error}") from None
    if token.environment_id != environment_id:
        raise RefusalError("token_foreign", "the token is for another environment")
    return token


def require_wallet_owner(records: WalletRecords, wallet_id: str, token: UserToken) -> WalletRecord:
    """Return the wallet if it belongs to the user of `token`. Raises `RefusalError` `wallet_unknown`
    otherwise.
    """
    wallet = records.find_wallet(wallet_id)
    if wallet is None or (wallet.environment_id, wallet.subject) != (token.environment_id, token.subject):
        raise RefusalError("wallet_unknown", "the wallet signer has no such wallet for this user")
    return wallet


def _check_operation(order: WalletOrder, rules: EnvironmentRules) -> None:
    """Raise `RefusalError` unless the environment's rules allow the order's operation."""
    name: str = order.operation
    # A bare digest needs its own permission, because it hides what it authorizes (R18).
    if (
        order.operation is WalletOperation.SIGN
        and order.formatted
        and order_chain(order).protocol != SIGN_ED25519
    ):
        name = SIGN_DIGEST
    if name not in rules.operations:
        raise RefusalError(
            "operation_not_allowed", f"wallets.toml does not allow the operation {name} in this environment"
        )
