"""Blockchain formats: transaction decoders, Bitcoin PSBTs, addresses and amounts.

The coordinator and the signer nodes both use this package to determine what a signature would do (R34). It
imports only `mpc` and libraries, keeps no state and does no I/O.
"""
