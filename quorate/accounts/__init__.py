"""User accounts: login with passkeys, passwords or single sign-on, account recovery, and passkey votes."""
