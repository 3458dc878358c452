"""What comes before a run serves: its options from its arguments, its accelerators, a dry run, a unit."""
