"""Recovery kit and backup files, and the offline commands `vertex kit` and `vertex backup_open`.

They run on a machine without a vertex, so this package needs neither Django nor a network.
"""
