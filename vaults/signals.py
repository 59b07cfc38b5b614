"""Django signals through which the apps above `vaults` learn about users and rollbacks."""

from django.dispatch import Signal

# This is sent with the arguments `actor` and `user` in the transaction that makes the user a superuser.
superuser_granted = Signal()
# This is sent with the argument `target`, a release, in the transaction that prepares a rollback to it.
# A receiver may raise ServiceError.
upgrade_reopening = Signal()
