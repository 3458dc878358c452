"""Real inference engines, and the stub that imitates them, behind `noctaya run`."""
