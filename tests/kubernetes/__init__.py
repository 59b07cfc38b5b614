"""Tests of the Helm charts. bin/campaign kubernetes runs those that need Helm or a control plane."""
