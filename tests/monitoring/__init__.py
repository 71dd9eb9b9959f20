"""Tests of the alert rules and the dashboard, with promtool and with a Prometheus that scrapes real vertices."""
