"""The application of Celery's workers. Its job returns its number."""

import os

from celery import Celery

app = Celery("jobs", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])


@app.task
def echo(number):
    return number
