"""The signer node: the program that each holder runs on their own machine.

A node stores an identity and key shares, verifies every request for itself and makes only outbound
connections. It imports `mpc`, `chains` and `wire`, and never the coordinator's code.
"""

from product import VERSION

__version__ = VERSION
