"""The API of bulk changes and of off-boarding."""
