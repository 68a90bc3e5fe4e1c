"""The application of Celery's workers. Its job returns its number."""

import os
import time

from celery import Celery

app = Celery("jobs", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])


@app.task
def echo(number):
    time.sleep(int(os.environ.get("JOB_MS", "0")) / 1000)
    return number
