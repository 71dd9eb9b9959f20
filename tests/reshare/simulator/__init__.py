"""Random histories of reshares and faults on the real product, judged by oracles that read every vertex's bytes.

A history is a list of steps (`steps`): requests (`requests`, `backups`, `renewals`), operators' actions (`operators`),
faults (`faults`), a `thief`'s attacks and, in scripts, `expectations`. `openings`, `generator`, `temptations` and
`intrusions` draw them from a seed. `world` runs the vertices and the thief's `seats` after each step, and `runner`
plays and shrinks histories.

The oracles get their facts from `truth` and `evidence`, and never from the product's conclusions. Five protect the key:

1. At each destruction by the product, if some generation had enough intact shares, one still does (`destruction`).
2. At each vote to abort, the voter's old share is intact, and either enough are or the attempt can never commit
   (`destruction`).
3. While a new share is active, too few old shares can be read (`claims`).
4. When the faults end, operators who do only what the pages say (`advice`) get a real signature (`recovery`).
5. Pages, the API and the report call nothing erased or cast that isn't (`claims`).

An exception to 1 or 2, and a rescue in place of 4, needs an `evidence.Excuse`. The other oracles check that orders
can be suspended (`votes`), that pages keep their promises (`consequences`), that reshares end (`endings`), and that the
thief learns no other party's share (`secrecy`). Once the thief has signed in a party's name, pages are no longer
compared with the journals. A history with forged receipts has no recovery, because its operators never agree to them.

`make simulate` ends with the numbers of histories, steps, rescues and excuses, what the thief tried and decrypted, and
the transitions and actions that no history reached. A quarter of the histories drop every unsolicited report of a lost
share, and one in fifteen has a thief. `SIMULATE_DROP_REPORTS=1` or `SIMULATE_THIEF=1` makes that all of them, and `0`
none. `make simulate SEED=17 MINUTES=0` replays one seed, given the same values of these variables. A seed's steps
change when the product offers other actions, so keep a failure as a script in `test_regressions.py`.

Automatic backups have their own steps, oracles (`backup_files`) and histories (`test_backup_files`).
"""
