"""`./dev test`: test environments one after the other, with one table at the end."""
