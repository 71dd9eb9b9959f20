"""A plugin with which mypy refuses an unknown key of a TypedDict also in `get`."""

from functools import partial

from mypy.nodes import StrExpr
from mypy.plugin import Plugin
from mypy.plugins.default import DefaultPlugin
from mypy.types import TypedDictType


def check_key(usual, context):
    key = next(iter(context.args[0]), None)
    if isinstance(context.type, TypedDictType) and isinstance(key, StrExpr) and key.value not in context.type.items:
        context.api.msg.typeddict_key_not_found(context.type, key.value, context.context)
    return usual(context) if usual else context.default_return_type


class KnownKeys(Plugin):
    def get_method_hook(self, fullname):
        if fullname == "typing.Mapping.get":
            return partial(check_key, DefaultPlugin(self.options).get_method_hook(fullname))
        return None


def plugin(version):
    return KnownKeys
