"""`noctaya check-standby`: swaps two models on the user's own hardware, and reports what it saw."""
