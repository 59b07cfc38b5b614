"""The REST API with which scripts provision members, API keys, tokens and enrolment codes."""
