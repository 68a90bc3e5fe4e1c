"""pytest-redis starts `redis-server`, and talks to it by its Unix socket and by TCP."""

import pytest
import redis


@pytest.mark.parametrize("_round", [1, 2])
def test_each_test_gets_an_empty_server(redisdb, redis_proc, _round):
    assert "driftless_version" in redisdb.info()
    assert redisdb.rpush("jobs", "a", "b") == 2
    assert redis.Redis(redis_proc.host, redis_proc.port).lrange("jobs", 0, -1) == [b"a", b"b"]
