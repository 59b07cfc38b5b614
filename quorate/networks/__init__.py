"""What all kinds of network use: their interfaces, API routes, statements, files and RPC providers."""
