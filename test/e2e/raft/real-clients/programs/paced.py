"""The loop of the Python programs. ../client-run.ts describes their output."""
import itertools
import select
import sys

NAME, HOST = sys.argv[-2:]


def repeat(operation):
    """Calls `operation` with 1, 2, 3, ... and prints each result, until the standard input is closed."""
    for number in itertools.count(1):
        try:
            print(f"acknowledged {operation(number)}", flush=True)
        except Exception as error:
            print(f"error: {error!r}", flush=True)
        if select.select([sys.stdin], [], [], 0.02)[0]:
            return
