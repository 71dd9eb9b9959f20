"""Random histories of reshares and faults on the real product, judged by oracles that read every vertex's bytes.

A history is a list of steps (`steps`): requests (`requests`, `backups`), operators' actions (`operators`), faults
(`faults`) and, in scripts, `expectations`. `openings`, `generator` and `temptations` draw them from a seed. `world`
runs the vertices after each step, and `runner` plays and shrinks histories.

The oracles get their facts from `truth` and `evidence`, and never from the product's conclusions. Five protect the key:

1. At each destruction by the product, if some generation had enough intact shares, one still does (`destruction`).
2. At each vote to abort, the voter's old share is intact, and either enough are or the attempt can never commit
   (`destruction`).
3. While a new share is active, too few old shares can be read (`claims`).
4. When the faults end, operators who do only what the pages say (`advice`) get a real signature (`recovery`).
5. Pages, the API and the report call nothing erased or cast that isn't (`claims`).

An exception to 1 or 2, and a rescue in place of 4, needs an `evidence.Excuse`. The other oracles check that orders
can be suspended (`votes`), that pages keep their promises (`consequences`), and that reshares end (`endings`).
"""
