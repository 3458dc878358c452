"""The rules that a cluster and one machine share: engines, standby, turns, scaling and manifests."""
