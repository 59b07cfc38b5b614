"""The EVM transfers of a restored vault (`quorate.restore`)."""
