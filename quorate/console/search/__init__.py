"""The filters and results of the pages that search for requests and deposits."""
