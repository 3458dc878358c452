"""A fleet whose nodes real Karpenter adds and removes, with Kueue on request."""
