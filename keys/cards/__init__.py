"""The cards by which vertices introduce themselves. This needs no Django, so that auditors can read cards too."""
