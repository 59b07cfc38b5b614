"""The registry of the kinds of network. An app registers its kind's `Driver`, and nothing else."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any

from django.db.models import Manager, Q, QuerySet

from quorate.payments.models import BaseAttempt, BaseTransfer, RestoreCause, VaultRestore
from tss.models import TssRequest
from vaults.actors import Actor
from vaults.models import Vault
from wire.signing.signed_request import SignedHttpRequest


@dataclass(frozen=True)
class Driver[T: BaseTransfer, A: BaseAttempt]:
    """The tables and the functions of one kind of network."""

    # This maps the ids by which requests choose a network to their names. EVM chains have none, because they
    # serve the requests that name no network.
    networks: Mapping[str, str]
    # These are the paths of the kind's classes for the interfaces in `quorate.networks`, a higher layer.
    reader: str
    api_adapter: str

    transfers: Manager[T]
    attempts: Manager[A]
    # Webhook events have the type `quorate.<event_family>.<event>`, and the model's name as `data_type`.
    event_family: str
    serialize: Callable[[T, list[A]], Mapping[str, Any]]
    hash_transaction: Callable[[bytes], str]
    # This tells without a query whether a request has this kind of transaction.
    may_sign: Callable[[TssRequest], bool]
    # This opens a transaction in which the transfer is locked and reloaded.
    lock: Callable[[T], AbstractContextManager[None]]
    wake: Callable[[T], None]
    # The first function asks the provider for a speed-up or a cancellation, and the second requests it.
    prepare_replacement: Callable[..., Any]
    replace: Callable[..., TssRequest]
    # These are the columns of a transfer whose conflict key is in no block.
    not_included: Mapping[str, Any]

    # The other functions serve the state Restored. This one runs when vaults enter it.
    stop_allocation: Callable[[QuerySet[Vault], RestoreCause], None]
    # This returns the sentences that name what the chain has and no node has reported.
    explain_unknown: Callable[[VaultRestore], str]
    # This creates the attempts and the missing transfers of a request that the database had lost.
    rebuild: Callable[[TssRequest], None]
    # This tells whether a transfer need not be held. It gets the attempts that may be signed.
    is_given_up: Callable[[T, list[A]], bool]
    # This requests the signatures of held transfers, with a description and the client's signed request.
    release: Callable[[Sequence[T], Actor, str, SignedHttpRequest | None], None]

    # This is the path of the kind's `CoboAdapter`. Without one, Cobo's API leaves the kind out.
    cobo_adapter: str = ""
    # This runs when the operator states that a failover has lost no commit. The command `address_allocation`
    # resumes the EVM counters itself, because it reports them.
    resume_allocation: Callable[[Actor], None] = field(default=lambda actor: None)
    # This returns the condition that a transfer has one of these external ids, in whichever place.
    match_ids: Callable[[Sequence[str]], Q] = field(default=lambda ids: Q(external_id__in=ids))


_drivers: dict[type, Driver[Any, Any]] = {}


def register(driver: Driver[Any, Any]) -> None:
    _drivers[driver.transfers.model] = driver


def list_drivers() -> list[Driver[Any, Any]]:
    """Return the drivers, the first of which is for EVM chains in any order of `INSTALLED_APPS`."""
    return sorted(_drivers.values(), key=lambda each: bool(each.networks))


def get_driver(transfer: BaseTransfer) -> Driver[Any, Any]:
    return _drivers[type(transfer)]
