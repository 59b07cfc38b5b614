"""The authorization checks that the wallet signer runs before it joins a room (R32)."""

from hashlib import sha256

from chains.wallet_chains import WalletChain
from mpc.signing import SIGN_ED25519
from signers.errors import RefusalError
from signers.wallets.records import WalletRecord, WalletRecords
from signers.wallets.rules import SIGN_DIGEST, EnvironmentRules, WalletRules, rules_for
from signers.wallets.sync_messages import WalletCeremonyRequest
from signers.wallets.wallet_shares import order_chain
from wire.wallets import user_token
from wire.wallets.user_token import TokenError, UserToken
from wire.wallets.wallet_order import WalletOperation, WalletOrder


def authorize_ceremony(
    request: WalletCeremonyRequest, rules: WalletRules, records: WalletRecords, now: int
) -> UserToken:
    """Verify that the wallet's user requested this ceremony and that the operator's rules allow it.

    The user's token must come from an issuer that is listed in `rules`. The use of the token is recorded, as
    is the owner of a new wallet. `now` is the Unix time in seconds. Raises `RefusalError`.
    """
    order = request.order
    environment_rules = rules_for(rules, order.environment_id)
    token = verify_token(request.token, order.environment_id, environment_rules, now)
    is_sign = order.operation is WalletOperation.SIGN
    right = signing_right(order_chain(order), formatted=order.formatted) if is_sign else order.operation
    require_right(right, environment_rules)
    _check_layout(order, environment_rules)
    if sha256(request.message.encode()).hexdigest() != order.message_hash and order.message_hash:
        raise RefusalError("message_differs", "the message does not match the message hash in the order")
    if order.share_set:
        require_wallet_owner(records, order.wallet_id, token)
    else:
        records.add_wallet(order.wallet_id, token)
        if require_wallet_owner(records, order.wallet_id, token).share_set:
            raise RefusalError("wallet_exists", "this wallet already has shares")
    # The room ID would not identify the ceremony, because the coordinator could reuse it for another order.
    order_hash = sha256(order.encode()).digest()
    records.record_token_use(token, order_hash, environment_rules.ceremonies_per_token, now)
    return token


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
    if (
        wallet is None
        or (wallet.environment_id, wallet.subject) != (token.environment_id, token.subject)
        or records.issuer_of(wallet_id) not in ("", token.issuer)
    ):
        raise unknown_wallet()
    return wallet


def unknown_wallet() -> RefusalError:
    return RefusalError("wallet_unknown", "the wallet signer has no such wallet for this user")


def signing_right(chain: WalletChain, *, formatted: bool) -> str:
    """Return the right that a signature needs. A bare digest has its own, as it hides its meaning (R18)."""
    return SIGN_DIGEST if formatted and chain.protocol != SIGN_ED25519 else WalletOperation.SIGN


def require_right(name: str, rules: EnvironmentRules) -> None:
    """Raise `RefusalError` unless the environment's rules allow the operation `name`."""
    if name not in rules.operations:
        raise RefusalError(
            "operation_not_allowed", f"wallets.toml does not allow the operation {name} in this environment"
        )


def _check_layout(order: WalletOrder, rules: EnvironmentRules) -> None:
    """Raise `RefusalError` if the user would get enough shares to compute a key that may not be exported."""
    # A refresh keeps its layout, and the user of an import already has the key.
    sets_layout = order.operation in (WalletOperation.CREATE, WalletOperation.RESHARE)
    if (
        sets_layout
        and len(order.client_ids) >= order.threshold
        and WalletOperation.EXPORT not in rules.operations
    ):
        raise RefusalError(
            "operation_not_allowed",
            f"{len(order.client_ids)} client shares with the threshold {order.threshold} give the user the"
            " private key, but wallets.toml does not allow the operation export in this environment",
        )
