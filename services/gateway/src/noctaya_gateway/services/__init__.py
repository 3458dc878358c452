"""`Service`, which ties the parts of one model together, and the rules that need several of those parts."""
