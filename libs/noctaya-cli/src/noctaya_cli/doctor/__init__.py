"""`noctaya doctor` and its checks."""
