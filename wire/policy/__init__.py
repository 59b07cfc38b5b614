"""A vault's policy: its required approvals, address book, allowed calls and limits."""
