"""Increments a counter with redis-py."""
import redis
from paced import HOST, NAME, repeat

client = redis.Redis(host=HOST)
repeat(lambda _: client.incr(NAME))
