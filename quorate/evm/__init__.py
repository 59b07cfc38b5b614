"""EVM chains: transfers, sweeps and the scan for deposits. The models are in `payments` and `deposits`."""
