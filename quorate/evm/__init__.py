"""EVM chains behind the interfaces of `quorate.networks`. Their records are in `payments` and `deposits`."""
