"""The way in which this vertex learns which peers hold the parties of its keys."""
