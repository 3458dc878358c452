"""`noctaya run` in virtual time. Needs `noctaya-cli` and `looptime`."""
