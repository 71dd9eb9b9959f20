"""The parts of the console's lists: base classes, filters, the search, and CSV files."""
