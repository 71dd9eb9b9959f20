"""The console's forms, and their fields."""
