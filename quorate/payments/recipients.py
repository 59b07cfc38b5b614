"""Recipients as people enter them: a name in the vault's address book, or an address."""

import re
from collections import defaultdict
from collections.abc import Iterator
from difflib import get_close_matches

from wire.policy.address_book import AddressBook, NamedRecipient
from wire.typed_input import chain_name, normalize_name
from wire.user_input import UserInputError, normalize

# Text with one of these parts is meant as an address or a link. The words of a name are shorter.
_LIKE_AN_ADDRESS = re.compile(r"0x|:|\.eth$|\S{25}", re.IGNORECASE)


class RecipientDirectory:
    """The recipients of an address book by name. One name may have an address on each of several chains."""

    def __init__(self, book: AddressBook) -> None:
        self.book = book
        self._by_name: dict[str, list[NamedRecipient]] = defaultdict(list)
        for entry in book.payees:
            self._by_name[normalize_name(entry.name).casefold()].append(entry)

    def __iter__(self) -> Iterator[list[NamedRecipient]]:
        """Yield the entries of each name, in the alphabetical order of the names."""
        return (self._by_name[name] for name in sorted(self._by_name))

    def resolve(self, text: str, chain: str) -> str:
        """Return the address on `chain` of the recipient with this name, in any letter case.

        Text that is meant as an address is returned for the caller to parse. Raises `UserInputError`.
        """
        name = normalize_name(text).casefold()
        # East Asian keyboards type Latin letters in full width.
        if entries := self._by_name.get(name) or self._by_name.get(normalize("NFKC", name)):
            for entry in entries:
                if entry.chain == chain:
                    return entry.address
            chains = " and ".join(chain_name(entry.chain) for entry in entries)
            raise UserInputError(f"is in the address book for {chains} only, not for {chain_name(chain)}")
        if _LIKE_AN_ADDRESS.search(name):
            return text
        similar = [self._by_name[each][0].name for each in get_close_matches(name, self._by_name, 1, 0.8)]
        hint = f"; the most similar name is “{similar[0]}”" if similar else ""
        raise UserInputError(f"is neither an address nor a name in the vault's address book{hint}")
