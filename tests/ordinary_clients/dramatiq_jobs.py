"""The actor of Dramatiq's workers. It adds its number to a list."""

import os

import dramatiq
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(url=os.environ["REDIS_URL"])
dramatiq.set_broker(broker)


@dramatiq.actor
def echo(number):
    broker.client.rpush("completed:dramatiq", number)
