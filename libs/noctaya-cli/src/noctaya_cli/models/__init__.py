"""Which models the user has, and what each model is."""
