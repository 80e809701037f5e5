"""Calls the methods of redis-py for vector sets with the protocol in argument 2, and checks their results."""
import sys

import redis
from redis.commands.vectorset.commands import QuantizationOptions


def check(found, expected):
    assert found == expected, (found, expected)


key = 'py' + sys.argv[2]
sets = redis.Redis(port=int(sys.argv[1]), protocol=int(sys.argv[2]), decode_responses=True).vset()
check(sets.vadd(key, [2.0, 0.0], 'east', quantization=QuantizationOptions.NOQUANT, attributes={'n': 1}), 1)
check(sets.vadd(key, [0.0, 1.0], 'north', quantization=QuantizationOptions.NOQUANT, cas=True, ef=50), 1)
check(sets.vsetattr(key, 'north', {'n': 2}), 1)
check(sets.vgetattr(key, 'north'), {'n': 2})
check([sets.vcard(key), sets.vdim(key), sets.vinfo(key)['quant-type']], [2, 2, 'f32'])
check(sets.vemb(key, 'east'), [2, 0])
check(sets.vsim(key, [1.0, 0.0], filter='.n > 1'), ['north'])
check(sets.vsim(key, 'east', with_scores=True), {'east': 1, 'north': 0.5})
check(sets.vlinks(key, 'east', with_scores=True), [{'north': 0.5}])
check(sets.vrem(key, 'east'), 1)
check(sets.vrandmember(key), 'north')
print('ok')
