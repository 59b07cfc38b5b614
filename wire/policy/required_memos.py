"""The explanation for a payment to a recipient's address that lacks the memo of that recipient."""

from chains.decoders.effects import Effect, OperationEffect, PaymentEffect
from wire.policy.address_book import AddressBook


def explain_wrong_memo(
    book: AddressBook, chain: str, address: str, token: str = "", memos: tuple[str, ...] = ()
) -> str:
    """Return why funds with these memos miss the recipients at this address, or "" if they do not.

    The result is a lower-case clause without untrusted text. The arguments are those of `find_recipient`.
    """
    recipients = book.list_recipients_at(chain, address, token)
    if not recipients or book.find_recipient(chain, address, token, memos):
        return ""
    found = (
        "there is none" if not memos else "this is another one" if len(memos) == 1 else "there are several"
    )
    if len(recipients) > 1:
        return f"each of the {len(recipients):,} recipients at this address requires its memo, but {found}"
    (recipient,) = recipients
    return f'{recipient.name} requires the memo "{recipient.memo}", but {found}'


def has_wrong_memo(effect: Effect, book: AddressBook) -> bool:
    """Return whether the effect sends funds to a listed address without the memo that it requires."""
    if isinstance(effect, PaymentEffect):
        asset = effect.asset
        return bool(explain_wrong_memo(book, asset.chain, effect.to, asset.contract, effect.memos))
    if isinstance(effect, OperationEffect):
        return any(explain_wrong_memo(book, effect.chain, party.address) for party in effect.other_parties)
    return False
