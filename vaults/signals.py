"""Django signals through which the apps above `vaults` learn about users."""

from django.dispatch import Signal

# This is sent with the argument `user` in the transaction in which the user becomes a superuser.
superuser_granted = Signal()
