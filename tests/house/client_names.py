"""A script that prints the names of the Python client in PYTHONPATH, which can belong to another release.

It prints the exported names, the members of the exported classes, and the parameters of all of these. Given the text of
a manual on standard input, it prints only those members that call a route or that the manual's code uses.
"""

import inspect
import re
import sys

import vertex_client
from vertex_client import config
from vertex_client.calls import Route


def parameters(name, function):
    for position, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.kind is parameter.VAR_KEYWORD:
            [keywords] = getattr(parameter.annotation, "__args__", [None])  # `**options: Unpack[Options]`
            yield from (f"{name}({keyword}=)" for keyword in getattr(keywords, "__annotations__", ()))
            continue
        yield f"{name}({parameter.name}=)"
        if parameter.kind is not parameter.KEYWORD_ONLY:
            yield f"{name}({parameter.name} at {position})"
        if parameter.default is parameter.empty and parameter.kind is not parameter.VAR_POSITIONAL:
            yield f"{name}() requires {parameter.name}"


def names(mentioned):
    exported = {name: getattr(vertex_client, name) for name in vertex_client.__all__} | {"config.load": config.load}
    for name, value in exported.items():
        yield name
        if inspect.isfunction(value):
            yield from parameters(name, value)
            continue
        if name in ("Vertex", "AsyncVertex", "Quorum", "AsyncQuorum", "ToSign", "RequestKey"):  # users create these
            yield from parameters(name, value)
        for member in {*dir(value), *inspect.get_annotations(value)} - set(dir(Exception)):
            is_route = isinstance(inspect.getattr_static(value, member, None), Route)
            if not member.startswith("_") and (is_route or not mentioned or member in mentioned):
                yield f"{name}.{member}"
                if callable(method := getattr(value, member, None)) and not isinstance(method, type):
                    yield from parameters(f"{name}.{member}", method)


if __name__ == "__main__":
    print(*names(set(re.findall(r"(?<=\.)\w+|\w+(?=\()", sys.stdin.read()))), sep="\n")
