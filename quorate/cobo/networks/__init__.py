"""Cobo's view of each kind of network. `adapter.py` has the interface, and a driver names its class."""
