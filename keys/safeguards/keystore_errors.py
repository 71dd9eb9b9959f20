"""The keystore's counter of errors, among the counts that a vertex's processes share. Importing this registers it."""

from keystore.base import failures
from vertex.metrics import COUNTED

COUNTED.register(failures)
