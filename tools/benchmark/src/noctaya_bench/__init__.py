"""Measures Noctaya against its targets and against peers."""
