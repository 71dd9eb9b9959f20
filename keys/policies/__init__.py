"""Policies: rules that a request must pass before it takes effect.

One operator may write a permissive policy, but granting its permissions takes two, so it is reviewed when it starts to
matter. A reshare takes two by default as well, because t stolen API keys could otherwise move a key away from its
rules. Old holders pass their rules to joining vertices, which would otherwise sign what everyone else rejects.
Operators must accept those rules, because a dishonest holder could use them to block the key.
"""
