"""The two steps from what a caller ordered to its transfer: ask for the fee rate, and then write."""

from dataclasses import dataclass
from uuid import UUID, uuid4

from quorate.bitcoin import accounts
from quorate.bitcoin.models import BitcoinAccount, BitcoinTransfer
from quorate.bitcoin.transfers import mempool_fees, signing
from quorate.bitcoin.transfers.funding import CoinSelector, Funding, encode_psbt
from quorate.payments import external_ids, lifecycle
from quorate.payments.restore.held import release_repeated
from quorate.payments.restore.state import require_not_restored
from tss.builders.node_versions import BITCOIN_TRANSFERS, list_outdated_holders
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Vault
from vaults.text_validation import check_text
from wire.signing.bitcoin_request import BitcoinTransferRequest
from wire.signing.signed_request import SignedHttpRequest

_MAX_DESCRIPTION = 1000


@dataclass(frozen=True)
class BitcoinOrder:
    """An order for one transfer. With a `pool`, it spends only that pool's coins."""

    vault: Vault
    terms: BitcoinTransferRequest
    pool: str = ""
    transfer_id: UUID | None = None

    def find_existing(self) -> BitcoinTransfer | None:
        """Return the transfer that has the external id. Raises 2040 if it pays something else."""
        terms = self.terms
        if not terms.external_id:
            return None
        external_ids.check_other_networks(self.vault, BitcoinTransfer, [terms.external_id])
        found = BitcoinTransfer.objects.filter(vault=self.vault, external_id=terms.external_id).first()
        ordered = terms.network, terms.payments, terms.source.hex(), self.pool
        if found and (found.account.network, found.payments, found.source, found.pool) != ordered:
            raise external_ids.pays_something_else(found)
        return found

    def choose_rate(self) -> int:
        """Return the fee rate in satoshis per 1000 virtual bytes. Call this outside a transaction."""
        # A repeated request succeeds even if the provider is down.
        if existing := self.find_existing():
            return existing.attempts.earliest("id").fee_rate
        require_not_restored(self.vault.pk)
        return mempool_fees.choose_rate(self.terms.network, self.terms.fees.rate)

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
            external_ids.claim(self.vault, BitcoinTransfer, [terms.external_id])
            if existing := self.find_existing():
                release_repeated([existing], actor, terms.description, signed_call)
                return existing
            transfer, funding = self._fund(account, rate)
            transfer.anchor = funding.coins[0].outpoint
            transfer.save(force_insert=True)
            attempt = signing.request_attempt(
                transfer,
                encode_psbt(transfer, funding),
                actor=actor,
                description=terms.description,
                target_group_id=terms.target_group_id,
                signed_call=signed_call,
            )
            lifecycle.announce(transfer, [attempt], "created", actor)
        return transfer

    def _fund(self, account: BitcoinAccount, rate: int) -> tuple[BitcoinTransfer, Funding]:
        terms = self.terms
        require_not_restored(self.vault.pk)
        check_text(terms.description, field="description", max_length=_MAX_DESCRIPTION)
        if outdated := list_outdated_holders(self.vault, BITCOIN_TRANSFERS):
            raise wrong_state(
                f"Bitcoin transfers need nodes of {accounts.SINCE} or newer. Upgrade {', '.join(outdated)}."
            )
        transfer = BitcoinTransfer(
            id=self.transfer_id or uuid4(),
            organisation_id=self.vault.organisation_id,
            vault=self.vault,
            account=account,
            external_id=terms.external_id,
            description=terms.description,
            outputs=signing.encode_outputs(terms.payments),
            amount=sum(each.amount for each in terms.payments),
            max_fee=terms.fees.maximum,
            source=terms.source.hex(),
            pool=self.pool,
        )
        return transfer, CoinSelector(transfer, terms.payments, rate, transfer.max_fee).fund()
