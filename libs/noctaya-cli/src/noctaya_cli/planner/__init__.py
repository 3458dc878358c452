"""From what the user asks for to manifests, for this machine and for a cluster. Pure; see `planning`."""
