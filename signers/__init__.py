"""The signer node: a program that a holder runs on its own machine.

It keeps an identity and key shares, checks every request for itself and talks outbound only. Imports `mpc`
and `wire`, never the coordinator.
"""

from product import VERSION

__version__ = VERSION
