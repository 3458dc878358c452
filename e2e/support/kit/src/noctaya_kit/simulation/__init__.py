"""Noctaya in virtual time. Needs `noctaya-cli`, `noctaya-gateway`, `looptime` and Hypothesis."""
