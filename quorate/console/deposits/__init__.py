"""The pages and forms of deposits, and of the addresses that receive them."""
