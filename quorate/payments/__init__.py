"""Transfers: what all networks share, and in `evm` the pipeline for EVM chains."""
