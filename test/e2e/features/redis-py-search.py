"""Calls the search methods of redis-py with the protocol in argument 2, and prints the results."""
import json
import struct
import sys
import warnings

import redis
from redis.commands.search import reducers
from redis.commands.search.aggregation import AggregateRequest, Cursor
from redis.commands.search.field import GeoField, NumericField, TagField, TextField, VectorField
from redis.commands.search.index_definition import IndexDefinition
from redis.commands.search.query import Query

warnings.simplefilter('ignore', DeprecationWarning)
is_resp3 = sys.argv[2] == '3'
client = redis.Redis(port=int(sys.argv[1]), protocol=int(sys.argv[2]), decode_responses=True)
index = client.ft('py')


def hits(query, **params):
    """redis-py returns the reply of RESP3 as it is."""
    result = index.search(query, params or None)
    if is_resp3:
        return [result['total_results'], [[hit['id'], hit.get('extra_attributes', {}).get('x')] for hit in result['results']]]
    return [result.total, [[doc.id, getattr(doc, 'x', None)] for doc in result.docs]]


def page(request):
    """Returns the rows as dictionaries, and the id of the cursor."""
    result = index.aggregate(request)
    if is_resp3:
        return [row['extra_attributes'] for row in result[0]['results']], result[1]
    return [dict(zip(row[::2], row[1::2])) for row in result.rows], result.cursor.cid


for key, name, tags, age in [('py:1', 'Ada Lovelace', 'math', 36), ('py:2', 'Alan Turing', 'math;code', 41)]:
    client.hset(key, mapping={'name': name, 'tags': tags, 'age': age, 'place': f'{age},1', 'v': struct.pack('<2f', age, 0)})
fields = [
    TextField('name', weight=2, sortable=True),
    TagField('tags', separator=';', index_missing=True),
    GeoField('place'),
    VectorField('v', 'HNSW', {'TYPE': 'FLOAT32', 'DIM': 2, 'DISTANCE_METRIC': 'L2'}),
]
results = [
    index.create_index(fields, definition=IndexDefinition(prefix=['py:']), stopwords=['foo']),
    index.alter_schema_add([NumericField('age')]),
    hits(Query('@age:[40 50]').return_field('name', as_field='x')),
    hits(Query('@tags:{math}').sort_by('age', asc=False).no_content().paging(0, 1)),
    hits(Query('ada @place:[36 1 5 km]').verbatim().with_scores().limit_fields('name').limit_ids('py:1').timeout(60000).return_fields('age')),
    hits(Query('*=>[KNN 1 @v $b AS x]').return_field('x'), b=struct.pack('<2f', 43, 0)),
    int(index.info()['num_docs']),
    sorted(index.tagvals('tags')),
    index.config_get('MINPREFIX'),
    [index.aliasadd('a'), index.aliasupdate('a'), index.aliasdel('a')],
]
rows, cursor = page(AggregateRequest('*').group_by('@age', reducers.count().alias('n')).sort_by('@age').cursor(count=1))
results += [rows, page(Cursor(cursor))[0], index.dropindex(delete_documents=True), client.dbsize()]
print(json.dumps(results))
