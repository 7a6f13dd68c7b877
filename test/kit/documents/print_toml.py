"""Prints what Python reads in each TOML file, with its types, on one line."""

import pprint
import sys
import tomllib

for name in sys.argv[1:]:
    with open(name, "rb") as file:
        pprint.pprint(tomllib.load(file), width=sys.maxsize)
