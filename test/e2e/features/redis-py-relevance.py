"""Calls the methods of redis-py for hybrid search, highlighting and suggestions, with the protocol in argument 2."""
import struct
import sys

import redis
from redis.commands.search import hybrid_query as hybrid
from redis.commands.search.query import Query
from redis.commands.search.suggestion import Suggestion


def check(found, expected):
    assert found == expected, (found, expected)


is_resp2 = sys.argv[2] == '2'
search = redis.Redis(port=int(sys.argv[1]), protocol=int(sys.argv[2]), decode_responses=True).ft('i')

near = hybrid.HybridVsimQuery('@v', '$q', hybrid.VectorSearchMethods.KNN, {'K': 1})
merged = search.hybrid_search(
    hybrid.HybridQuery(hybrid.HybridSearchQuery('red', scorer='TFIDF'), near),
    combine_method=hybrid.CombineResultsMethod(hybrid.CombinationMethods.RRF, CONSTANT=1),
    post_processing=hybrid.HybridPostProcessingConfig().load('@t', '@__score').limit(0, 1),
    params_substitution={'q': struct.pack('<2f', 0, 2)},
)
merged = vars(merged) if is_resp2 else merged
check([merged['total_results'], merged['warnings'], merged['execution_time'] > 0], [1, [], True])
# redis-py decodes the values of this reply only in RESP3.
check(merged['results'], [{'t': b'red shoes', '__score': b'1'} if is_resp2 else {'t': 'red shoes', '__score': '1'}])

found = search.search(Query('shoe').return_field('t').highlight(tags=('[', ']')).summarize(sep='|', context_len=4))
check(found.docs[0].t if is_resp2 else found['results'][0]['extra_attributes']['t'], 'red [shoes]|')

check(search.sugadd('s', Suggestion('abcd', 4, 'x'), Suggestion('aefg', 2)), 2)
suggestions = search.sugget('s', 'a', with_scores=True, with_payloads=True)
check([(one.string, one.score, one.payload) for one in suggestions], [('abcd', 2, 'x'), ('aefg', 1, None)])
check([search.sugdel('s', 'abcd'), search.suglen('s'), search.sugget('none', 'a')], [1, 1, []])
check([search.config_set('TIMEOUT', 9001), search.config_get('TIMEOUT')], [True, {'TIMEOUT': '9001'}])
print('ok')
