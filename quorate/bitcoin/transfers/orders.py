"""The two steps from what a caller ordered to its transfer: ask for the fee rate, and then write."""

from contextlib import suppress
from dataclasses import dataclass, replace
from uuid import UUID, uuid4

from quorate.bitcoin import accounts
from quorate.bitcoin.coins import add_up
from quorate.bitcoin.models import BitcoinAccount, BitcoinTransfer
from quorate.bitcoin.representation import format_rate
from quorate.bitcoin.transfers import mempool_fees, output_ids, signing
from quorate.bitcoin.transfers.funding import CoinSelector, Funding, InsufficientCoins, encode_psbt
from quorate.payments import external_ids, lifecycle
from quorate.restore.held import release_repeated
from quorate.restore.state import require_not_restored
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Vault
from vaults.text_validation import check_text
from wire.signing.bitcoin_request import CONSOLIDATION, BitcoinTransferRequest
from wire.signing.signed_request import SignedHttpRequest

_MAX_DESCRIPTION = 1000
# The account stays locked while all parts are created, and holders approve each of them.
MAX_PARTS = 20


@dataclass(frozen=True)
class BitcoinOrder:
    """An order for one transfer. With a `pool`, it spends only that pool's coins."""

    vault: Vault
    terms: BitcoinTransferRequest
    pool: str = ""
    transfer_id: UUID | None = None

    def find_existing(self) -> BitcoinTransfer | None:
        """Return the transfer that has the external id. Raises 2040 if any id pays something else."""
        terms = self.terms
        owners = external_ids.list_owners(self.vault, [terms.external_id, *terms.output_ids])
        for found in owners:
            if isinstance(found, BitcoinTransfer) and found.external_id == terms.external_id != "":
                stored = found.account.network, found.kind, found.ordered_payments, found.source, found.pool
                ordered = terms.network, terms.kind, terms.payments, terms.source.hex(), self.pool
                if stored != ordered or tuple(found.output_ids) != terms.output_ids:
                    raise external_ids.pays_something_else(found)
                return found
        if owners:
            raise output_ids.report_taken(terms, owners)
        return None

    def choose_rate(self) -> int:
        """Return the fee rate in satoshis per 1000 virtual bytes. Call this outside a transaction."""
        # A repeated request succeeds even if the provider is down.
        if existing := self.find_existing():
            return existing.attempts.earliest("id").fee_rate
        require_not_restored(self.vault.pk)
        rate = mempool_fees.choose_rate(self.terms.network, self.terms.fees.rate)
        if self.terms.max_rate and rate > self.terms.max_rate:
            message = f"The current fee rate is {format_rate(rate)} sat/vB. Try again later, or allow more."
            raise ServiceError(ErrorCode.WRONG_STATE, message, "consolidate.max_fee_rate")
        return rate

    def preview(self, rate: int) -> Funding:
        """Return the coins and the fee that a new transfer would get now."""
        return self._fund(accounts.get_account(self.vault, self.terms.network), rate)[1]

    def create(
        self, rate: int, actor: Actor, signed_call: SignedHttpRequest | None = None
    ) -> BitcoinTransfer:
        """Return the transfer, after creating it with its reservations, or releasing it if it is held."""
        terms, existing = self.terms, self.find_existing()
        account = existing.account if existing else accounts.get_account(self.vault, terms.network)
        with accounts.locked(account):
            external_ids.claim(self.vault, BitcoinTransfer, [terms.external_id, *terms.output_ids])
            if existing := self.find_existing():
                release_repeated([existing], actor, terms.description, signed_call)
                return existing
            transfer, funding = self._fund(account, rate)
            transfer.anchor = funding.coins[0].outpoint
            transfer.save(force_insert=True)
            output_ids.store(transfer, terms.output_ids)
            attempt = signing.request_attempt(
                transfer,
                encode_psbt(transfer, funding),
                actor=actor,
                description=terms.description,
                target_group_id=terms.target_group_id,
                signed_call=signed_call,
            )
            lifecycle.announce({transfer: [attempt]}, "created", actor)
        return transfer

    def create_in_parts(self, rate: int, actor: Actor) -> list[BitcoinTransfer]:
        """Create the transfer, and further ones for the coins that a transfer of everything has left."""
        parts = [self.create(rate, actor)]
        # The last coins may not be worth a transaction.
        with suppress(InsufficientCoins):
            while parts[-1].coins_left and len(parts) < MAX_PARTS:
                terms = replace(self.terms, external_id=f"{self.terms.external_id}:{len(parts) + 1}")
                parts.append(replace(self, terms=terms).create(rate, actor))
        return parts

    def _fund(self, account: BitcoinAccount, rate: int) -> tuple[BitcoinTransfer, Funding]:
        terms = self.terms
        require_not_restored(self.vault.pk)
        check_text(terms.description, field="description", max_length=_MAX_DESCRIPTION)
        if terms.output_ids:
            output_ids.check_usable(terms.output_ids)
        transfer = BitcoinTransfer(
            id=self.transfer_id or uuid4(),
            organisation_id=self.vault.organisation_id,
            vault=self.vault,
            account=account,
            external_id=terms.external_id,
            description=terms.description,
            outputs=signing.encode_outputs(terms.payments),
            output_ids=list(terms.output_ids),
            kind=terms.kind,
            max_fee=terms.fees.maximum,
            source=terms.source.hex(),
            pool=self.pool,
        )
        selector = CoinSelector(transfer, terms.payments, rate, transfer.max_fee)
        if terms.kind == CONSOLIDATION:
            funding = selector.consolidate(terms.max_coins)
        else:
            funding = selector.send_all() if terms.kind else selector.fund()
        transfer.outputs, transfer.amount = signing.encode_outputs(funding.payments), add_up(funding.payments)
        transfer.coins_left = funding.coins_left
        return transfer, funding
