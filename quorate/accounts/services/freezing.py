"""Emergency freeze of a vault with a passkey, from any device."""

import time
from dataclasses import replace
from typing import Any
from uuid import UUID

from django.contrib.auth.models import User
from django.db.models import QuerySet

from quorate.accounts.errors import AccountError
from quorate.accounts.models import Passkey
from quorate.accounts.services import passkeys, webauthn
from tss import freezes, services
from vaults.actors import Actor
from vaults.errors import HTTP_STATUS, ServiceError
from vaults.models import Member, Node, Vault
from vaults.scopes import VOTING_ROLES
from wire.codec.canonical_json import Json
from wire.holders.holder_card import HolderCard
from wire.votes.approval import APPROVE
from wire.votes.freeze import SignedFreeze
from wire.votes.passkey_approval import PasskeyApproval, build_challenge
from wire.votes.vote_checks import verify_passkey
from wire.votes.webauthn_assertion import PasskeyError


def assertion_options(*, user: User, vault_id: str) -> dict[str, Any]:
    """Return the `navigator.credentials.get` options with which the user's passkey signs a freeze.

    Raises AccountError.
    """
    _, node, passkey = _find_holder(user, vault_id)
    now = time.time_ns() // 1_000_000
    fields = _challenge_fields(vault_id, node, passkey, now)
    return {
        **webauthn.get_options(
            build_challenge(**fields), passkey.credential["rp_id"], fields["credential_id"]
        ),
        "time": now,
        "node_id": node.tss_node_id,
    }


def freeze(*, user: User, vault_id: str, time_ms: int, node_id: str, credential_json: Json) -> str:
    """Verify the passkey's signature, freeze the vault and return a confirmation message for the user.

    `time_ms` and `node_id` are the values that `assertion_options` returned. Raises AccountError.
    """
    member, node, _ = _find_holder(user, vault_id, node_id)
    credential_id, client_data, authenticator_data, signature = webauthn.parse_credential(
        credential_json, "clientDataJSON", "authenticatorData", "signature"
    )
    passkey = Passkey.objects.filter(user=user, credential_id=credential_id.hex()).first()
    if passkey is None:
        raise AccountError(403, "This passkey does not belong to your account.", "credential")
    vote = PasskeyApproval(
        **_challenge_fields(vault_id, node, passkey, time_ms),
        authenticator_data=authenticator_data,
        client_data=client_data,
        signature=signature,
    )
    statement = replace(_freeze_statement(vault_id, node, time_ms), passkey=vote)
    try:
        counter = verify_passkey(vote, statement.digest(), {node.tss_node_id: statement.card})
        services.freeze_vault(actor=Actor.of_member(member), node=node, word=statement)
    except PasskeyError as error:
        raise AccountError(403, f"The passkey was not accepted: {error.message}.") from None
    except ServiceError as error:
        raise AccountError(HTTP_STATUS[error.code], error.message) from None
    passkeys.record_use(passkey, counter)
    return "The vault is frozen. Nothing will be signed until its Main group votes to lift the freeze."


def _find_holder(user: User, vault_id: str, node_id: str = "") -> tuple[Member, Node, Passkey]:
    """Find a holder of the vault that the user owns and whose card lists one of the user's passkeys.

    Return the user's membership, the node and the most recently used of those passkeys. Raises AccountError
    404.
    """
    nodes = freezes.select_freezing_nodes(_vault_queryset(vault_id)).filter(owner__role__in=VOTING_ROLES)
    for member in Member.objects.filter(user=user):
        for node in nodes.filter(owner=member, pk=node_id) if node_id else nodes.filter(owner=member):
            card_credential_ids = [credential["id"] for credential in node.holder_card["card"]["credentials"]]
            matching = list(Passkey.objects.filter(user=user, credential_id__in=card_credential_ids))
            if matching:
                return member, node, passkeys.most_recently_used(matching)
    raise AccountError(404, "You need a node in this vault that has one of your passkeys on its card.")


def _vault_queryset(vault_id: str) -> QuerySet[Vault]:
    """Return a queryset with the one vault, or an empty queryset if `vault_id` is not a UUID."""
    try:
        return Vault.objects.filter(pk=UUID(vault_id))
    except ValueError:
        return Vault.objects.none()


def _freeze_statement(vault_id: str, node: Node, time_ms: int) -> SignedFreeze:
    """Return the unsigned freeze statement of a node."""
    return SignedFreeze(vault_id, HolderCard.from_json(node.holder_card), time_ms, "")


def _challenge_fields(vault_id: str, node: Node, passkey: Passkey, time_ms: int) -> dict[str, Any]:
    """Return the fields from which the WebAuthn challenge of a freeze is computed."""
    return {
        "digest": _freeze_statement(vault_id, node, time_ms).digest(),
        "decision": APPROVE,
        "node_id": node.tss_node_id,
        "credential_id": bytes.fromhex(passkey.credential_id),
        "time": time_ms,
        "reason": "",
    }
