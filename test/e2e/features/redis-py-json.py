"""Calls each JSON method of redis-py with the protocol in argument 2, and prints the results."""
import json
import sys
import warnings

import redis

warnings.simplefilter('ignore', DeprecationWarning)
docs = redis.Redis(port=int(sys.argv[1]), protocol=int(sys.argv[2]), decode_responses=True).json()
print(json.dumps([
    docs.set('py', '$', {'list': [1], 'text': 'é', 'n': 2**53 + 1, 'on': False}),
    docs.mset([('py:other', '$', {'n': 1})]),
    docs.merge('py', '$', {'more': {'a': 1}}),
    docs.numincrby('py', '$.n', 2) == [2**53 + 3],
    docs.nummultby('py:other', '$.n', 3),
    docs.arrpop('py', '$.list'),
    docs.get('py', '.n') == 2**53 + 3,
    docs.mget(['py:other', 'py:none'], '$.n'),
    docs.arrappend('py', '$.list', 1, 2),
    docs.arrinsert('py', '$.list', 0, 0),
    docs.arrindex('py', '$.list', 2),
    docs.arrtrim('py', '$.list', 0, 1),
    docs.arrlen('py', '$.list'),
    docs.strappend('py', 'x', '$.text'),
    docs.strlen('py', '$.text'),
    docs.toggle('py', '$.on'),
    docs.objkeys('py', '$.more'),
    docs.objlen('py', '$.more'),
    docs.resp('py', '.list'),
    docs.debug('MEMORY', 'py') > 0,
    'array' in str(docs.type('py', '$.list')),
    docs.clear('py', '$.more'),
    docs.delete('py', '$.n'),
    docs.forget('py:other'),
    docs.get('py'),
]))
