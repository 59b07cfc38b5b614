"""The pages of bulk changes and of off-boarding."""
