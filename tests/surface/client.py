"""The surface of the Python client: every name without a leading underscore, except the modules of the command line.

A function's words are `name` (a parameter), `2:name` (its position), `name=default`, `->Class` (a class in its return
type) and `async`.
"""

import ast
import dataclasses
import dis
import importlib
import inspect
import pkgutil
import typing
from collections.abc import Iterator
from inspect import Parameter
from pathlib import Path
from types import ModuleType
from typing import Any

from tests.surface.entries import REQUIRES, Line

PACKAGE = "vertex_client"


def python_client(checkout: Path) -> Iterator[Line]:
    """Yield the names of each module, the members of each class, and the signature of each function."""
    package = importlib.import_module(PACKAGE)
    names = [each.name for each in pkgutil.walk_packages(package.__path__, f"{PACKAGE}.")]
    private = (f"{PACKAGE}.__main__", f"{PACKAGE}.cli.", f"{PACKAGE}.compat")
    modules = [package, *(importlib.import_module(name) for name in names if not name.startswith(private))]
    exported = [getattr(module, name) for module in modules for name in getattr(module, "__all__", ())]
    # The members of these classes are listed at the classes that inherit them.
    mixins = {base for each in exported if isinstance(each, type) for base in each.__mro__ if base not in exported}
    for module in modules:
        own = dict(_own_names(module))
        yield module.__name__, [*own, *getattr(module, "__all__", ())]
        for name, value in own.items():
            subject = f"{module.__name__}.{name}".removeprefix(f"{PACKAGE}.")
            if inspect.isfunction(value):
                yield from _signature(subject, value)
            elif _is_ours(value) and value not in mixins:
                yield from _class(subject, value)


def _is_ours(value: Any) -> bool:
    return isinstance(value, type) and value.__module__.startswith(PACKAGE)


def _own_names(module: ModuleType) -> Iterator[tuple[str, Any]]:
    statements = ast.parse(inspect.getsource(module)).body
    imports = (each for each in statements if isinstance(each, ast.Import | ast.ImportFrom))
    imported = {alias.asname or alias.name for each in imports for alias in each.names}
    for name, value in vars(module).items():
        is_tool = isinstance(value, ModuleType | typing.TypeVar | typing.ParamSpec)
        if name[0] != "_" and name not in imported and not is_tool:
            yield name, value


def _class(subject: str, kind: Any) -> Iterator[Line]:
    if typing.is_typeddict(kind):
        yield subject, kind.__annotations__
        yield subject + REQUIRES, kind.__required_keys__
        return
    members = {name: value for base in reversed(kind.__mro__) if _is_ours(base) for name, value in vars(base).items()}
    protocols = {"__enter__", "__exit__", "__aenter__", "__aexit__"}
    yield subject, [name for name in members if name[0] != "_" or name in protocols]
    yield subject, _attributes(kind)
    if issubclass(kind, Exception):
        yield f"{subject} is", [base.__name__ for base in kind.__mro__[1:-2]]
    if "__init__" in members:
        yield from _signature(subject, kind.__init__, skip=1)
    for name, value in members.items():
        function = getattr(value, "describe", getattr(value, "__func__", value))  # of a Route, or a class method
        if name[0] != "_" and inspect.isfunction(function):
            yield from _signature(f"{subject}.{name}", function, skip=int(not isinstance(value, staticmethod)))


def _attributes(kind: Any) -> set[str]:
    """Return the fields of a dataclass, or the attributes that a class's `__init__` sets."""
    if dataclasses.is_dataclass(kind):
        return {field.name for field in dataclasses.fields(kind)}
    functions = [vars(base)["__init__"] for base in kind.__mro__ if _is_ours(base) and "__init__" in vars(base)]
    steps = (step for function in functions for step in dis.get_instructions(function))
    return {step.argval for step in steps if step.opname == "STORE_ATTR" and step.argval[0] != "_"}


def _signature(subject: str, function: Any, skip: int = 0) -> Iterator[Line]:
    """Yield the lines of a function. `skip` is 1 if its first parameter is `self`."""
    signature = inspect.signature(function)
    words = {"async"} if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function) else set()
    words |= {f"->{name}" for name in _classes_in(signature.return_annotation) if name != "Call"}
    required = set()
    for position, parameter in enumerate(list(signature.parameters.values())[skip:], 1):
        name, default = parameter.name, parameter.default
        if typing.get_origin(parameter.annotation) is typing.Unpack:
            [keywords] = typing.get_args(parameter.annotation)
            words |= keywords.__annotations__.keys()
            required |= keywords.__required_keys__
        elif parameter.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD):
            words.add("*" if parameter.kind is Parameter.VAR_POSITIONAL else "**")
        else:
            if parameter.kind is not Parameter.POSITIONAL_ONLY:
                words.add(name)
            if parameter.kind is not Parameter.KEYWORD_ONLY:
                words.add(f"{position}:{name}")
            if default is Parameter.empty:
                required.add(name)
            elif isinstance(default, str | int | float | tuple | None):
                words.add(f"{name}={default!r}".replace(" ", "␣"))
    yield f"{subject}()", words
    yield f"{subject}(){REQUIRES}", required


def _classes_in(annotation: Any) -> Iterator[str]:
    """Yield the names of the client's classes in a type, with their exported bases."""
    origin = typing.get_origin(annotation) or annotation
    if _is_ours(origin):
        bases = (base for base in origin.__mro__ if _is_ours(base) and ".compat." not in base.__module__)
        yield from (base.__name__ for base in bases)
        for base in getattr(origin, "__orig_bases__", ()):
            yield from (name for each in typing.get_args(base) for name in _classes_in(each))
    for argument in typing.get_args(annotation):
        yield from _classes_in(argument)
