"""Prints the public names of the Python client: classes, bases, attributes and parameters."""

import importlib
import inspect
import pkgutil
import re
from types import ModuleType

import fencekv


def show_parameters(name: str, function: object) -> None:
    if not inspect.isfunction(function):
        return
    for place, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.name in ("self", "cls"):
            continue
        print(f"python {name} takes {parameter.name}")
        if parameter.kind is not parameter.KEYWORD_ONLY:
            print(f"python {name} takes {parameter.name} at {place}")
        if parameter.default is not parameter.empty:
            print(f"python {name} takes {parameter.name} optionally")


def show_class(name: str, cls: type) -> None:
    for base in cls.__mro__:
        if base not in (cls, object) and not base.__name__.startswith("_"):
            print(f"python {name} is {base.__name__}")
        if not base.__module__.startswith("fencekv"):
            continue
        assigned = re.findall(r"self\.(\w+)(?:: [^=\n]+)? = ", inspect.getsource(base))
        for member in {*vars(base), *getattr(base, "__annotations__", {}), *assigned}:
            if not member.startswith("_") or member in PROTOCOLS:
                print(f"python {name}.{member}")
                show_parameters(f"{name}.{member}", getattr(cls, member, None))


def show_module(prefix: str, module: ModuleType) -> None:
    for exported in module.__all__:
        name, value = prefix + exported, getattr(module, exported)
        print(f"python {name}")
        if inspect.isclass(value):
            show_class(name, value)
        show_parameters(name, value)


PROTOCOLS = (
    "__init__", "__enter__", "__iter__", "__next__", "__getitem__", "__len__",
    "__aenter__", "__aiter__", "__anext__", "__await__",
)

show_module("", fencekv)
for found in pkgutil.iter_modules(fencekv.__path__):
    if not found.name.startswith("_"):
        show_module(found.name + ".", importlib.import_module("fencekv." + found.name))
