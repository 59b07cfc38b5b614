"""Reading what a block has moved from an RPC provider. Nothing here uses the database."""
