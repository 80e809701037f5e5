"""Adds numbers to a set until it is ended, and prints those that were acknowledged. Arguments: mode, key, ports."""
import sys
import time

import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.sentinel import Sentinel

mode, key, *ports = sys.argv[1:]
addresses = [("127.0.0.1", int(port)) for port in ports]
if mode == "cluster":
    client = RedisCluster(startup_nodes=[ClusterNode(*address) for address in addresses])
elif mode == "sentinel":
    client = Sentinel(addresses, min_other_sentinels=2).master_for("mymaster")
else:
    client = redis.Redis(*addresses[0])

for number in range(10_000):
    try:
        client.sadd(key, number)
        print(number, flush=True)
    # redis-py 4.3 keeps the old roles of nodes, and raises IndexError when it then finds no master among them
    except (redis.RedisError, redis.exceptions.RedisClusterException, IndexError):
        pass
    time.sleep(0.02)
