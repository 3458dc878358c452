"""Provider `host`: a cluster of plain processes in one process namespace of this machine."""
