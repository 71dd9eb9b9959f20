"""The ways by which secrets leave a vertex: a share's backup, and the export of the whole key."""
