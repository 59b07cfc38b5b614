"""Notes beside the rows of the address book's tables, for entries that are valid but probably a mistake."""

from chains.evm_networks import NATIVE_SYMBOLS, TEST_NETWORKS
from quorate.console.address_book import presets
from quorate.console.address_book.drafts import Draft
from quorate.console.address_book.tables import CONTRACTS, RECIPIENTS, TOKENS, Row, Table
from vaults.models import Group, GroupType


class RowNotes:
    """The source of warnings about the rows of one draft."""

    def __init__(self, draft: Draft) -> None:
        tokens = draft[TOKENS].rows
        known = (*(preset.row for preset in presets.PRESETS), *tokens)
        self._token_symbols = {contract: symbol for symbol, _, contract, _ in known}
        self._real_symbols = NATIVE_SYMBOLS.union(row[0] for row in tokens if row[1] not in TEST_NETWORKS)
        self._required_approvals = draft.policy.required_approvals
        groups = Group.objects.filter(vault=draft.vault, type__in=(GroupType.MAIN, GroupType.SIGNING))
        self._largest_group = max(groups.values_list("participants", flat=True), default=0)

    def warning(self, table: Table, row: Row) -> str:
        """Return the warning for a row, or ""."""
        if table is RECIPIENTS:
            return self._recipient_warning(row[2])
        if table is CONTRACTS:
            return ""
        return self._token_warning(*row[:3]) if table is TOKENS else self._tier_warning(*map(int, row[2:]))

    def _recipient_warning(self, address: str) -> str:
        if symbol := self._token_symbols.get(address):
            return f"This address is the contract of {symbol}. Funds that are sent to it are usually lost."
        return ""

    def _token_warning(self, symbol: str, chain: str, contract: str) -> str:
        preset = presets.find_by_symbol(chain, symbol)
        if preset and preset.source and preset.contract != contract:
            return (
                f"This is not {preset.source.issuer}'s {preset.symbol}, whose contract is {preset.contract}."
            )
        if chain in TEST_NETWORKS and symbol in self._real_symbols:
            return f"Payments on this test network count towards the limits for real {symbol}."
        return ""

    def _tier_warning(self, approvals: int, outside_approvals: int = 0) -> str:
        if approvals <= self._required_approvals and not outside_approvals:
            return (
                f"This limit has no effect, because every payment needs {self._required_approvals} approvals."
            )
        if 0 < self._largest_group < approvals:
            return f"No group has {approvals} holders, so a larger payment can never be approved."
        return ""
