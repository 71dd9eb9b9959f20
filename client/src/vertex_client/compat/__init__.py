"""Support for programs that were written for earlier releases of the client.

* `names`: the earlier names of functions, classes and methods. The package adds them when it is imported.
* `answers`: base classes that let an answer be used in its earlier form too.
* `approvals`: the answer of `approve`, which was a dict.
* `errors`: exceptions that callers catch by either of two types.

New code uses none of this.
"""
