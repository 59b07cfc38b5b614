"""Address books that a policy names by their hash, and a coordinator that withholds them."""

from dataclasses import replace

from signers.coordinator.transport import TransportError
from tests.chains.evm_builders import BOOK, PAYEE_TEXT, USDC_TEXT
from tests.wire.builders import many_recipients
from wire.policy.address_book import NamedRecipient

LARGE = replace(
    BOOK, payees=(*many_recipients(300), NamedRecipient("株式会社サンプル", "chain 1", PAYEE_TEXT))
)
OTHER = replace(LARGE, payees=(*LARGE.payees[:-1], replace(LARGE.payees[-1], address=USDC_TEXT)))


def withhold(vault_id, hash):
    raise TransportError("refused_by_coordinator", "no such attachment", 404)
