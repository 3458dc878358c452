"""What a cluster's nodes, node pools and storage offer a model. Pure."""
