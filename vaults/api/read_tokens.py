"""Read-only tokens in /v2 requests: their authentication, and the routes and fields that they may read."""

import re
from typing import Any

from django.core.handlers.asgi import ASGIRequest

from foundation.runtime import rate_limiter
from vaults.api import callers, denial_audit
from vaults.errors import ErrorCode, RateLimitError, ServiceError
from vaults.models import ReadToken
from vaults.services.read_tokens import hash_secret

RATE, BURST = 10, 200
# Live balances use the quota of the RPC providers, which payments need.
_BALANCE_RATE, _BALANCE_BURST = 0.1, 10
# The view of each route must apply `ApiRequest.vault_ids`.
_ROUTES = """
    deposits deposits/* groups nodes nodes/* nodes/*/requests sweeps/* transfers transfers/*
    requests requests/* requests/*/abilities requests/*/explain requests/*/timeline
    vaults vaults/* vaults/*/addresses/allocated vaults/*/backups vaults/*/deposits vaults/*/policy
    vaults/*/balances vaults/*/balances/addresses vaults/*/balances/total vaults/*/requests vaults/*/transfers
    vaults/*/coins vaults/*/statement vaults/*/statement/movements
    wallets/mpc/vaults wallets/mpc/vaults/*
    wallets/mpc/vaults/*/key_share_holder_groups wallets/mpc/vaults/*/key_share_holder_groups/*
    wallets/mpc/vaults/*/key_share_holders wallets/mpc/vaults/*/key_share_holders/*
    wallets/mpc/vaults/*/tss_requests wallets/mpc/vaults/*/tss_requests/*
"""
# A token gets only the fields with these names, at any depth. A new field is withheld until it is listed.
_FIELD_NAMES = """
    actor address address_index address_label adjustments advice after also_holds amount amount_base_units
    amount_confirmed amount_received anchor approvals asset assets attempt attempts attempts_left available
    awaiting_approval backup_timestamp backups balance banned_node_id bans before blamed_node_ids block_hash
    block_number broadcast_timestamp by can can_sign cancels canonical chain_id checked_timestamp closing code
    complete_from_timestamp conflict counterparty created_timestamp creditable currency curve data dealers
    decimals deposit_id description detail digest drill_overdue drill_timestamp end_timestamp ended entries
    epoch erased erasure error evidence expires_timestamp exported_timestamp external_id failed_node_ids fee
    fee_paid fee_rate fees fills_gap final_block_number first_block_number flags freezes from frozen
    gas_amount gas_from gas_transfer_id groups has_more health held held_deposits history hold_reason holders
    index internal internal_in internal_out is_gas key_share_holder_group_id key_share_holders kind label
    last_block last_seen_timestamp leaves_out level manifest_hash max_gas member_id members message min_amount
    mined_timestamp missing_rates name needed network networks next next_block next_refresh_timestamp node
    node_ids nodes_to_upgrade nonce not_creditable_reason not_erased notes objections of online opening
    other_types outcome outputs owner_disabled owner_id owner_name pagination participants path payments
    pending pending_change policy policy_hash position possible project_id proved proven provider_error queued
    rate reason receipts received recoverable refresh_every_days refusal_code replaced_by_hash
    remaining_blocks remaining_headers replacement_tss_node_id replaces request_id rescan resembles reserved
    restored retired retry retryable root_pubkey root_pubkeys round same_ceremony scanned_timestamp senders
    session_id settled_by shares shares_ahead shares_behind shares_being_replaced shares_without_backup side
    signer signing_group_id software source_key_share_holder_group start_timestamp state state_reason status
    summary sweep_id target_key_share_holder_group_id threshold time time_zone to token_contract total_count
    transaction_hash transfer_id tss_key_share_group_id tss_key_share_groups tss_node_id tss_node_ids
    tss_request_id type unexplained untraced_blocks updated_timestamp url value vault_id vault_name version
    votes waiting_for waits_for warnings worthless worthless_after helps coins_left frozen_reason is_change
    largest_payment outpoint reserved_for labels shares_timestamp requester_name requester_member_id missing
"""
_FIELDS = frozenset(_FIELD_NAMES.split())
# A policy has no signatures, and some of its keys are data.
_WHOLE_FIELDS = ("policy", "canonical")
# A signature has at least 64 bytes. Call data can contain one, and a provider's error can quote a
# transaction.
_LONG_HEX = re.compile("[0-9a-fA-F]{128,}")


def is_open_to_tokens(method: str, route: str) -> bool:
    """Return whether tokens may use a URL pattern, such as "v2/vaults/<id:vault_id>", with this method."""
    return method in ("GET", "HEAD") and re.sub("<[^>]+>", "*", route).removeprefix("v2/") in _ROUTES.split()


def authenticate(request: ASGIRequest, secret: str) -> ReadToken:
    """Return the token with this secret, if it may make the request. Raises ServiceError 2024, 2025, 2026."""
    rows = ReadToken.objects.select_related("member__organisation", "member__user")
    token = callers.look_up(request.scope, rows.filter(secret_hash=hash_secret(secret)).first)
    if token is None:
        raise ServiceError(ErrorCode.KEY_UNKNOWN, "The Bearer token is not a known read-only token.")
    if token.revoked_at is not None:
        error = ServiceError(ErrorCode.KEY_UNKNOWN, "The token has been revoked.")
    elif token.is_expired:
        error = ServiceError(ErrorCode.KEY_UNKNOWN, "The token has expired.")
    elif not token.member.user.is_active:
        error = ServiceError(ErrorCode.KEY_UNKNOWN, "The member who owns the token is disabled.")
    elif seconds := rate_limiter.consume(str(token.pk), per_second=RATE, burst=BURST):
        raise RateLimitError(f"A token may make {RATE} requests per second. Retry in {seconds} s.", seconds)
    elif request.path.rstrip("/").endswith("/balances") and (
        seconds := rate_limiter.consume(
            f"balances {token.pk}", per_second=_BALANCE_RATE, burst=_BALANCE_BURST
        )
    ):
        raise RateLimitError(f"Retry in {seconds} s, or read the stored `balances/total`.", seconds)
    elif request.resolver_match and is_open_to_tokens(request.method or "", request.resolver_match.route):
        return token
    else:
        error = ServiceError(ErrorCode.FORBIDDEN, "A read-only token may not do this. Use an API key.")
    denial_audit.record(token, request, error)
    raise error


def filter_response(value: Any) -> Any:
    """Return the part of a JSON value that a token may read."""
    if isinstance(value, dict):
        shown = {
            name: each if name in _WHOLE_FIELDS else filter_response(each)
            for name, each in value.items()
            if name in _FIELDS
        }
        # The schema requires this field, which is null in events too.
        return shown | {"signed_transaction": None} if "signed_transaction" in value else shown
    if isinstance(value, list | tuple):
        return [filter_response(each) for each in value]
    return _LONG_HEX.sub("[withheld]", value) if isinstance(value, str) else value
