"""What a run is given: its options, the state of its files, and the limits of its process."""
