"""End-user wallets (domain `wallet`, R2): the signer for the server's shares, and the client's party."""
