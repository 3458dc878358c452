"""One look at a service: its inbox, its judgment and its decision."""
