"""What all kinds of network use: their interfaces, API routes, statements, files and RPC providers.

Every request to an RPC provider goes through `FailoverClient` in `providers/failover.py`. A network's
subclass says how to verify a URL's chain, and whether a URL is at the chain's head. `providers/endpoints.py`
keeps the notes about each URL in Redis, under a keyed hash of the URL. Failures count separately for each
purpose, so that neither the scan nor an API client can pause a URL for broadcasts. A height that one URL
claims never displaces another for long: Bitcoin compares with the scan's verified block, and an EVM URL with
a recent block is never behind.

Each kind of network registers one `Driver` in `quorate/payments/drivers.py`, and the shared code reaches the
kind only through the classes that its driver names. `tests/quorate/networks/tally.py` is a small example. To
add a kind:

* Create a Django app with models that extend `BaseTransfer`, `BaseAttempt` and `BaseDeposit`. The attempt's
  `request` needs a `related_name`, and an address needs `index`, `label`, `external_id` and itself as its
  string.
* Write its `Driver`, its `Reader` (`reader.py`) with a `Source` for the statement, and its `ApiAdapter`
  (`api/adapter.py`). The adapter's `bodies` and `response_types` go into the OpenAPI document.
  `serialize_common` gives the fields that all kinds share.
* Call `drivers.register` in the app's `ready`, with the ids that requests give as `network`, and install the
  app.
* Add the app to the import rules, and a recorder to `tests/quorate/networks/test_reading.py`.

The kind then appears in the console's lists and pages, the export, the statement and the API. Three things
need code outside its package:

* Webhook events are listed in `foundation/events/catalogue.py`, `quorate/webhooks/resources.py` and the
  console's webhook form.
* The console's forms that pay, allocate an address or start a rescan have other fields for each kind.
* Cobo's API needs a `CoboAdapter`, columns in `Entry`, and request bodies that nodes can verify.
"""
