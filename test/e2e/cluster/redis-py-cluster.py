"""Uses the server on the given port through redis-py's RedisCluster, and prints what it sees as JSON."""
import json
import sys

from redis.cluster import RedisCluster

cluster = RedisCluster(host="127.0.0.1", port=int(sys.argv[1]), decode_responses=True, read_from_replicas=True)
keys = sys.argv[2:]
for key in keys:
    cluster.set(key, key)
pipeline = cluster.pipeline()
for key in keys:
    pipeline.get(key)
library = "#!lua name=py\nredis.register_function('py', function() return 1 end)"
print(json.dumps({
    "values": pipeline.execute(),
    "scanned": sorted(cluster.scan_iter()),
    "size": cluster.dbsize(target_nodes=RedisCluster.PRIMARIES),
    "script": cluster.evalsha(cluster.script_load("return redis.call('get', KEYS[1])"), 1, keys[0]),
    "loaded": list(cluster.function_load(library).values()),
}))
