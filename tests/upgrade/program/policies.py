"""Policies at vertex a that count by the day: the value that a key transfers, and a user's signatures."""

from datetime import UTC, datetime

from cluster.transfers import GWEI, sender, transfer
from tests.upgrade.checks import contains, same
from tests.upgrade.program.world import unique
from transactions.ethereum import address_of

ETHER = 10**18


def policy_with(world, kind, parameters):
    """Create a policy with one rule at vertex a, and return its id. The rule's name begins with its kind."""
    rule = world["a"].add_built_in_rule(name=unique(kind), kind=kind, parameters=parameters)
    policy = world["a"].create_policy(unique("policy"), [world.dialect.field(rule, "rule_id")])
    return world.dialect.field(policy, "policy_id")


def assert_refused_by(kind, refusals):
    same(refusals["a"].err_type, "policy_validation_failed")
    contains(refusals["a"].err_msg, kind)


def fill(world):
    kept = world.kept
    kept.day = _today()
    with world.check("a key may transfer 10 ether a day, and transfers 6"):
        kept.wallet = world.quorum.keygen("ecdsa", 2, ["a", "b"])
        kept.limit = policy_with(
            world, "ethereum", {"chain_ids": [1], "max_fee": str(ETHER), "max_value_per_day": str(10 * ETHER)}
        )
        world["a"].attach_policy_to_key(kept.limit, kept.wallet.at("a").key_id)
        _transfer(world, 6)
    with world.check("a user's default policy allows two signatures a day, and one is made"):
        kept.limited_users = world.new_users()
        limited = world.quorum_of(kept.limited_users)
        kept.limited_key = limited.keygen("ed25519", 2, ["a", "b"])
        kept.default = policy_with(world, "rate", {"calls": 2, "seconds": 86_400})
        world["a"].set_default_user_policy(kept.limited_users["a"].user_id, kept.default)
        world.sign(kept.limited_key, "ab", quorum=limited)


def use(world):
    kept = world.kept
    new_day = _today() != kept.day  # the counts begin again at midnight, so then the first calls are repeated
    with world.check("policies and rules are listed, and the key has its policy"):
        policies = {each.policy_id: each for each in world["a"].list_policies().policies}
        kinds = {each.rule_id: each.kind for each in world["a"].list_rules().rules}
        for policy_id, kind in ((kept.limit, "ethereum"), (kept.default, "rate")):
            same([kinds[rule_id] for rule_id in policies[policy_id].rules], [kind])
        same(world["a"].key(kept.wallet.at("a").key_id).policy_id, kept.limit)
    with world.check("the 6 ether still count: 5 more are refused, 3 more are signed"):
        if new_day:
            _transfer(world, 6)
        message = _transaction(5).encode()
        request = {"msg": message.hex(), "hash_algo": "keccak256"}
        same(world["a"].evaluate_policies(kept.wallet.at("a").key_id, "sign", request).passes, False)
        assert_refused_by("ethereum", world.refusals(kept.wallet, "ab", message, hash_algo="keccak256"))
        _transfer(world, 3)
    with world.check("the default policy allows the second signature, and refuses the third"):
        limited = world.quorum_of(kept.limited_users)
        for _ in range(2 if new_day else 1):
            world.sign(kept.limited_key, "ab", quorum=limited)
        assert_refused_by("rate", world.refusals(kept.limited_key, "ab", quorum=limited))


def _transaction(ether):
    return transfer(ether * ETHER, nonce=ether, price=30 * GWEI, tip=GWEI)


def _transfer(world, ether):
    key, transaction = world.kept.wallet, _transaction(ether)
    signature = world.quorum.sign(key, transaction.encode(), by=["a", "b"], hash_algo="keccak256")
    signer = sender(transaction, {"r": signature.r, "s": signature.s, "v": signature.v})
    same(signer, address_of(bytes.fromhex(key.public_key)))


def _today():
    return datetime.now(UTC).date()
