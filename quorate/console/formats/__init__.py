"""The formats of dates in Django's tables, by language (`FORMAT_MODULE_PATH`)."""
