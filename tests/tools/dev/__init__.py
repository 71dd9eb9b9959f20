"""`make dev`: a local cluster with stable ports that keeps its data and reloads edited code. It needs a checkout."""
