"""Reads through the client-side cache of redis-py while another client writes. Prints what it has seen, as JSON. Argument: the port."""
import json
import sys
import time

import redis
from redis.cache import CacheConfig

port = int(sys.argv[1])
cached = redis.Redis(port=port, protocol=3, cache_config=CacheConfig(), decode_responses=True)
plain = redis.Redis(port=port, decode_responses=True)


def next_value(read, old):
    """Reads until the invalidation has arrived. The calling test's timeout bounds the wait."""
    while (value := read()) == old:
        time.sleep(0.001)
    return value


def reads_at_server():
    return plain.info("commandstats")["cmdstat_get"]["calls"]


seen = {}
plain.set("k", "first")
seen["values"] = sorted({cached.get("k") for _ in range(100)})
seen["reads at the server"] = reads_at_server()
plain.set("k", "second")
seen["after SET"] = next_value(lambda: cached.get("k"), "first")
plain.pexpire("k", 1)
seen["after expiry"] = next_value(lambda: cached.get("k"), "second")

plain.hset("h", mapping={"stays": "1", "goes": "2"})
both = cached.hgetall("h")
plain.hpexpire("h", 1, "goes")
seen["after the expiry of a field"] = next_value(lambda: cached.hgetall("h"), both)
plain.flushall()
seen["after FLUSHALL"] = next_value(lambda: cached.hgetall("h"), {"stays": "1"})
print(json.dumps(seen))
