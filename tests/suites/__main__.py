"""`python -m tests.suites` prints the names of the slow suites."""

from tests.suites.table import SLOW_SUITES

print(*SLOW_SUITES, sep="\n")
