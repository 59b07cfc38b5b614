"""Bitcoin transfers. All transactions of a transfer spend its anchor coin, so at most one is mined.

These invariants add to those of `quorate/payments/lifecycle.py`:

* The anchor is the first input of the original, and every speed-up and cancellation spends it too.
* Once signing has begun, only the recorded spender of the anchor decides the state, and never a provider's
  answer to a broadcast. The transfer is `Confirmed` if the spender has all of its outputs, whatever the
  spender's id. It is `Cancelled` if the spender is its cancellation, and otherwise `Replaced`.
* An output pays at most one transfer, and first the transfer that signed its transaction.
* A coin is reserved for at most one open transfer of a vault, and a reservation never times out.
* Transfers select only final coins, so none spends another's unmined change.
"""
