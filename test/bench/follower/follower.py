"""Follow configuration with the Python client. See main.go."""

import signal
import sys

import fencekv

with fencekv.Client(sys.argv[1]).config(sys.argv[2:]):
    signal.pause()
