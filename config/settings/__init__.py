"""The Django settings: shared defaults in base.py, and one module for each kind of deployment."""
