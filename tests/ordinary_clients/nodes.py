"""The three nodes that ordinary_clients.sh has started."""

import os
import signal
import subprocess
import time

import redis

HOST = "127.0.0.1"
PATIENCE = 180


def until(what, attempt):
    """Polls for a state, and returns the first true result."""
    end = time.monotonic() + PATIENCE
    while not (result := attempt()):
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.02)
    return result


def url(port, keyspace=0):
    return f"redis://{HOST}:{port}/{keyspace}"


class Nodes:
    def __init__(self, first_port, start_command):
        self.ports = [first_port + at for at in range(3)]
        self.start_command = start_command

    def info(self, port):
        with redis.Redis(HOST, port) as client:
            return client.info()

    def leader(self):
        """The port of the node that leads the keys."""

        def leaders():
            return [port for port in self.ports if self.info(port)["driftless_partitions_led"]]

        return until("a node leads", leaders)[0]

    def follower(self):
        leader = self.leader()
        return next(port for port in self.ports if port != leader)

    def kill(self, port):
        os.kill(self.info(port)["process_id"], signal.SIGKILL)

    def restart(self):
        """Starts the node that was killed."""
        subprocess.run(self.start_command, check=True, stdout=subprocess.DEVNULL)
