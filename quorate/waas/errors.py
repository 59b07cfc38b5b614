"""Errors of the wallet API, with the codes that Dynamic's clients know (docs/api/wallets.md)."""


class WalletError(Exception):
    """A rejected wallet API request with its HTTP `status`.

    `code` is a stable error code. It is sent only with 404 and 422, because clients look for it there.
    """

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status, self.code, self.message = status, code, message


def malformed(field: str, message: str) -> WalletError:
    """Return the 400 error for an invalid request field."""
    return WalletError(400, "malformed", f"{field}: {message}")


def not_found(object_name: str) -> WalletError:
    """Return the 404 error for an unknown object. Another user's object gives the same error."""
    return WalletError(404, f"{object_name.replace(' ', '_')}_not_found", f"{object_name} not found")


def not_active(message: str) -> WalletError:
    """Return the error that clients expect for a share set that cannot sign yet, or no longer can."""
    return WalletError(422, "wallet_not_active", message)


def upgraded() -> WalletError:
    """Return the error for a request that only a wallet under rules 1 supports."""
    return WalletError(422, "wallet_upgraded", "This wallet has moved to the new rules. Use `openWallet`.")
