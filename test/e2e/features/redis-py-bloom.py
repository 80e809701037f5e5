"""Calls each built Bloom method of redis-py with the protocol in argument 2, and prints the results."""
import json
import sys

import redis

key = 'py' + sys.argv[2]
bloom = redis.Redis(port=int(sys.argv[1]), protocol=int(sys.argv[2]), decode_responses=True).bf()
results = [
    bool(bloom.create(key, 0.001, 50, expansion=3)),
    bool(bloom.add(key, 'a')),
    [bool(one) for one in bloom.madd(key, 'a', 'b')],
    [bool(one) for one in bloom.insert(key, ['b', 'c'], noCreate=True)],
    bool(bloom.exists(key, 'c')),
    [bool(one) for one in bloom.mexists(key, 'a', 'd')],
    bloom.card(key),
]
info = bloom.info(key)
print(json.dumps(results + [info['Capacity'] if isinstance(info, dict) else info.capacity]))
