"""The languages that wallets speak. Each is a thin translation to signing through one vertex."""
