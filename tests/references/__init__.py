"""Slow and plain implementations of standards, with which tests compare the product. They import none of its code."""
