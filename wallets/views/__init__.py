"""The routes of the app `wallets`."""
