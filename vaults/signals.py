"""Django signals through which the apps above `vaults` learn about users."""

from django.dispatch import Signal

# This is sent with the arguments `actor` and `user` in the transaction that makes the user a superuser.
superuser_granted = Signal()
# This is sent with the same arguments in the transaction that disables the user.
user_disabled = Signal()
