"""Account services: login, passkeys, TOTP, single sign-on, account recovery and passkey votes."""
