"""A Celery worker, or a producer that waits for the result of each task. The first argument selects the role."""
import os
import sys

from celery import Celery
from celery.exceptions import TimeoutError
from paced import HOST, repeat

app = Celery("jobs", broker=f"redis://{HOST}", backend=f"redis://{HOST}")


@app.task
def job(number):
    # Write to the descriptor, because the worker redirects sys.stdout to its log.
    os.write(1, b"done %d\n" % number)
    return number


def run_job(number):
    result = job.delay(number)
    try:
        return result.get(timeout=5)
    except TimeoutError:
        if not result.ready():
            raise
        # The result is stored, but the message that announces it has not arrived.
        print("missed message", flush=True)
        return result.result


if sys.argv[1] == "worker":
    app.worker_main(["worker"])
else:
    repeat(run_job)
