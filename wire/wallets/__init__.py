"""The formats of relay rooms and of end users' wallets. A vault's ceremonies use none of them."""
