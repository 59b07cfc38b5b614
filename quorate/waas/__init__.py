"""Wallets as a service (WaaS): embedded wallets whose keys are shared by an end user and a wallet signer."""
