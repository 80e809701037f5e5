"""A Celery worker, or a producer that waits for the result of each task. The first argument selects the role."""
import os
import sys

from celery import Celery
from paced import HOST, repeat

app = Celery("jobs", broker=f"redis://{HOST}", backend=f"redis://{HOST}")


@app.task
def job(number):
    # Write to the descriptor, because the worker redirects sys.stdout to its log.
    os.write(1, b"done %d\n" % number)
    return number


if sys.argv[1] == "worker":
    app.worker_main(["worker"])
else:
    repeat(lambda number: job.delay(number).get(timeout=20))
