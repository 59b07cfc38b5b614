"""The conditions under which an operation, such as staking or a deposit, counts like a payment (R35).

Spending tiers and the rules of nodes apply the same conditions: the address book lists the operation's
contract, and every party is the acting account itself or a listed recipient.
"""

from chains.decoders.effects import Asset, OperationEffect, account_kind
from wire.policy.address_book import AddressBook


def explain_unlisted(operation: OperationEffect, book: AddressBook) -> str:
    """Return which contract or party of the operation the address book lacks, or "" if it lacks none."""
    if operation.contract and book.find_contract(operation.chain, operation.contract) is None:
        return f"{operation.contract} is not among the contracts in the vault's address book"
    for account in operation.via:
        if book.find_recipient(operation.chain, account) is None:
            return f"{account_kind(account)} {account} is not a recipient in the vault's address book"
    for party in operation.other_parties:
        if book.find_recipient(operation.chain, party.address) is None:
            return (
                f"the {party.role} {party.address} is neither this vault nor a recipient in its address book"
            )
    return ""


def operation_asset(operation: OperationEffect, book: AddressBook) -> Asset | None:
    """Return the asset in which the operation's amount is stated, or None if it is unknown.

    A call of an ERC-4626 contract does not name the underlying token, so the address book must.
    """
    if operation.asset or not operation.contract:
        return operation.asset
    contract = book.find_contract(operation.chain, operation.contract)
    return book.find_asset(operation.chain, contract.asset) if contract and contract.asset else None


def operation_spending(operation: OperationEffect, book: AddressBook) -> list[tuple[Asset, int]] | None:
    """Return the amounts that count towards limits, or None if an unknown amount leaves the account."""
    if not operation.spends:
        return []
    asset = operation_asset(operation, book)
    return None if asset is None or operation.amount is None else [(asset, operation.amount)]
