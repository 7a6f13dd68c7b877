"""If this fails, starting a config can freeze the whole interpreter."""

import subprocess
import sys
import unittest

PROGRAM = """
import gc, multiprocessing, threading, time
from fencekv import _exit

class Garbage:
    def __init__(self):
        self.cycle = self

    def __del__(self):
        time.sleep(0.001)  # lets other threads run, as closing a socket does

def start_threads():
    while True:
        thread = threading.Thread(target=int)
        thread.start()
        thread.join()

def look():
    for turn in range(200):
        gc.set_threshold(1 + turn % 9)
        Garbage()
        assert _exit._multiprocessing_frames() == []

threading.Thread(target=start_threads, daemon=True).start()
look()
other = threading.Thread(target=look)
other.start()
other.join()
"""


class ExitTest(unittest.TestCase):
    def test_frames_are_read_while_threads_start(self):
        done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, timeout=60)
        self.assertEqual(done.returncode, 0, done.stderr)
