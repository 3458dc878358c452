"""Works out whether a Pod fits on a node, in a quota, in a queue or on a device. Pure."""
