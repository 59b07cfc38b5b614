"""The console's forms and their views, which call the API's services with the same permissions."""
