"""Random histories of reshares and faults on the real product, judged by oracles that read every vertex's bytes.

A history is a list of steps (`steps`), which are requests (`requests`), operators' actions (`operators`) and faults
(`faults`). `generator` draws them from a seed, and `world` runs the vertices after each one. `runner` plays and shrinks
histories. The oracles are in `destruction`, `votes`, `claims`, `consequences`, `recovery` and `endings`, and get their
facts from `truth`.
"""
