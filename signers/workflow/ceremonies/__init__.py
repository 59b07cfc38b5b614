"""The node's part in the ceremonies that create shares and signatures."""
