"""URL patterns below /v2 for Cobo's wallets, transactions and callback messages."""

from django.urls import path, register_converter

from quorate.cobo.api import chain_views, order_views, transaction_views, wallet_views
from vaults.api.converters import IdConverter


class _CoboIdConverter(IdConverter):
    """An id that is not a word, so that Cobo's other operations are reported as not supported."""

    regex = f"(?![a-z_]{{3,}}(?:/|$)){IdConverter.regex}"


register_converter(_CoboIdConverter, "cobo_id")
_WALLET, _TRANSACTION = "wallets/<cobo_id:wallet_id>", "transactions/<cobo_id:transaction_id>"

urlpatterns = [
    path("wallets", wallet_views.WalletListView.as_view()),
    path("wallets/chains", chain_views.ChainListView.as_view()),
    path("wallets/enabled_chains", chain_views.ChainListView.as_view()),
    path("wallets/tokens", chain_views.TokenListView.as_view()),
    path("wallets/enabled_tokens", chain_views.TokenListView.as_view()),
    path("wallets/check_address_validity", chain_views.AddressValidityView.as_view()),
    path(_WALLET, wallet_views.WalletDetailView.as_view()),
    path(f"{_WALLET}/addresses", wallet_views.AddressListView.as_view()),
    path(f"{_WALLET}/addresses/<id:address>/tokens", wallet_views.BalanceListView.as_view()),
    path(f"{_WALLET}/tokens", wallet_views.BalanceListView.as_view()),
    path("transactions", transaction_views.TransactionListView.as_view()),
    path("transactions/estimate_fee", order_views.EstimateView.as_view()),
    path("transactions/transfer", order_views.TransferView.as_view()),
    path("transactions/contract_call", order_views.ContractCallView.as_view()),
    path("transactions/message_sign", order_views.MessageSignView.as_view()),
    path(_TRANSACTION, transaction_views.TransactionDetailView.as_view()),
    path(f"{_TRANSACTION}/cancel", order_views.CancelView.as_view()),
    path(f"{_TRANSACTION}/speedup", order_views.ReplacementView.as_view(action="speedup")),
    path(f"{_TRANSACTION}/drop", order_views.ReplacementView.as_view(action="drop")),
    path("developers/callback_messages", transaction_views.CallbackMessageListView.as_view()),
]
