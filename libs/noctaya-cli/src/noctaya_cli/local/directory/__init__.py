"""The run's private directory, and the files in it by which commands and the gateway talk to the run."""
