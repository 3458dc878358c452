"""What a variant's parameters and adapter mean for the body of a request, without I/O."""
