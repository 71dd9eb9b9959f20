"""The upgrade test: vertices of a release store data, and today's code opens and uses it. `run.py` has the steps."""
