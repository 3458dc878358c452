"""Images and charts to registries and clusters: `./dev images push`, `./dev images load`, `./dev release`."""
