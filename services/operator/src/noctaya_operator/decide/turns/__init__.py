"""The facts that `noctaya_core.turns` needs from a cluster: who holds what, and where a Pod fits. Pure."""
