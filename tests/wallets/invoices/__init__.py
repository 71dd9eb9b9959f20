"""The model of `test_concurrent_callers.py`: invoices, the callers who pay them, the faults, and the oracle."""
