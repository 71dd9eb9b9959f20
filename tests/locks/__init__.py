"""The check that each transaction takes its locks in one order, in the tests' process and in their real vertices.

Two transactions can deadlock only if they lock in different orders. So this finds a deadlock without a race.
It compares tables. It sees neither the order of rows within one table, nor the locks that foreign keys take.
"""
