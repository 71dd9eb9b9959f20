"""Tests that open the CSV files with LibreOffice."""
