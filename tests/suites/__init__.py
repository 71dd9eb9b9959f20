"""The test suites, and the pytest plugins that select, distribute and resume them."""
