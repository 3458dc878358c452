"""The names of a service's models, and the gateway's own answers about them."""
