"""Prints what Python reads in each TOML file, with its types, on one line."""

import importlib
import pprint
import sys

tomllib = importlib.import_module("tomllib")  # the type checker knows only what Python 3.9 has

for name in sys.argv[1:]:
    with open(name, "rb") as file:
        pprint.pprint(tomllib.load(file), width=sys.maxsize)
