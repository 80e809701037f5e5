/** The ACL categories and key permissions of all commands that Redis 8 provides through modules. */
import { expect, test } from 'vitest';
import { SearchServer } from './search/search-server.ts';

/**
 * `redis` lists the categories that the modules of Redis 8 declare. `added` lists the categories that Skein derives
 * from the command flags, so that a rule such as `-@write` covers every write.
 */
const CATEGORIES: [redis: string, added: string, commands: string][] = [
  ['search', 'write slow', 'ft.create ft.alter ft.aliasadd ft.aliasupdate ft.aliasdel'],
  ['search', 'write slow', 'ft.dictadd ft.dictdel ft.synupdate'],
  ['search', 'read slow', 'ft.dictdump ft.syndump ft.spellcheck'],
  ['search write slow dangerous', '', 'ft.dropindex'],
  ['search read slow dangerous', '', 'ft.tagvals'],
  ['search admin slow', 'read', 'ft._list'],
  ['search admin', 'slow', 'ft.config|get ft.config|help'],
  ['search admin', 'slow dangerous', 'ft.config|set'],
  ['search', 'read slow', 'ft.info ft.explain ft.explaincli'],
  ['search read', 'slow', 'ft.search ft.aggregate ft.hybrid ft.cursor|read ft.cursor|del ft.sugget ft.suglen'],
  ['search write', 'slow', 'ft.sugadd ft.sugdel'],
  ['json read', 'slow', 'json.get json.mget json.type json.strlen json.arrlen json.objlen json.objkeys json.resp'],
  ['json read', 'slow', 'json.arrindex json.debug|memory json.debug|help'],
  ['json write', 'slow', 'json.set json.mset json.merge json.del json.forget json.clear json.toggle json.numincrby'],
  [
    'json write',
    'slow',
    'json.nummultby json.numpowby json.strappend json.arrappend json.arrinsert json.arrpop json.arrtrim',
  ],
  ['bloom write fast', '', 'bf.reserve'],
  ['bloom write', 'slow', 'bf.add bf.madd bf.insert bf.loadchunk'],
  ['bloom read', 'fast', 'bf.exists bf.mexists bf.scandump'],
  ['bloom read fast', '', 'bf.card bf.info'],
  ['cuckoo write fast', '', 'cf.reserve'],
  ['cuckoo write', 'slow', 'cf.add cf.addnx cf.insert cf.insertnx cf.loadchunk'],
  ['cuckoo write', 'fast', 'cf.del'],
  // Redis puts this command into `read`, although it modifies the filter.
  ['cuckoo', 'write slow', 'cf.compact'],
  ['cuckoo read', 'fast', 'cf.exists cf.mexists cf.count cf.scandump cf.debug'],
  ['cuckoo read fast', '', 'cf.info'],
  ['cms write fast', '', 'cms.initbydim cms.initbyprob'],
  ['cms write', 'slow', 'cms.incrby cms.merge'],
  ['cms read', 'slow', 'cms.query'],
  ['cms read fast', '', 'cms.info'],
  ['topk write fast', '', 'topk.reserve'],
  ['topk write', 'slow', 'topk.add topk.incrby'],
  ['topk read', 'slow', 'topk.query topk.count topk.list'],
  ['topk read fast', '', 'topk.info'],
  ['tdigest write fast', '', 'tdigest.create tdigest.reset'],
  ['tdigest write', 'slow', 'tdigest.add tdigest.merge'],
  ['tdigest read', 'slow', 'tdigest.trimmed_mean'],
  ['tdigest read fast', '', 'tdigest.min tdigest.max tdigest.info tdigest.quantile tdigest.cdf'],
  ['tdigest read fast', '', 'tdigest.rank tdigest.revrank tdigest.byrank tdigest.byrevrank'],
  ['', 'write slow', 'vadd vrem'],
  ['', 'write fast', 'vsetattr'],
  ['', 'read slow', 'vsim vlinks vismember vrandmember vrange'],
  ['', 'read fast', 'vcard vdim vinfo vemb vgetattr'],
  ['timeseries write fast', '', 'ts.create ts.deleterule'],
  ['timeseries write', 'fast', 'ts.createrule'],
  ['timeseries write', 'slow', 'ts.add ts.madd ts.incrby ts.decrby ts.del ts.alter'],
  ['timeseries read fast', '', 'ts.get ts.info'],
  ['timeseries read', 'slow', 'ts.read ts.range ts.revrange ts.nrange ts.nrevrange'],
  ['timeseries read', 'slow', 'ts.mget ts.mrange ts.mrevrange ts.queryindex ts.querylabels'],
  // Redis does not have these commands.
  ['', 'search slow', 'ft.cursor|help'],
  ['', 'timeseries write slow', 'ts._apply'],
];

const ROWS = CATEGORIES.flatMap(([redis, added, commands]) =>
  commands.split(' ').map((name) => ({ name, categories: `${redis} ${added}`.trim().split(' ') })),
);

test('each module command has exactly the categories of the table', () => {
  const server = new SearchServer();
  const names = (server.line('COMMAND LIST') as string[]).filter((name) => /\.|^v/.test(name));
  const runnable = names.filter((name) => !names.some((other) => other.startsWith(`${name}|`)));
  expect(runnable.sort()).toEqual(ROWS.map(({ name }) => name).sort());
  for (const category of server.line('ACL CAT') as string[]) {
    const members = (server.call('ACL', 'CAT', category) as string[]).filter((name) => runnable.includes(name));
    const expected = ROWS.filter(({ categories }) => categories.includes(category)).map(({ name }) => name);
    expect(members.sort(), category).toEqual(expected.sort());
  }
});

test('each module command with a key needs the permission for that key', () => {
  const server = new SearchServer();
  server.line('ACL SETUSER u on nopass +@all %R~readable %W~writable ~both');
  for (const { name, categories } of ROWS.filter(({ name }) => !/^ft\.(?!sug)|\||^ts\.(m|n|query|.*rule)/.test(name))) {
    const [[, arity]] = server.call('COMMAND', 'INFO', name) as [string, number][];
    const rest = /^(cms|tdigest)\.merge/.test(name) ? ['1', 'readable'] : Array(Math.abs(arity) - 2).fill('x');
    const allowed = ['other', 'readable', 'writable', 'both'].filter(
      (key) => server.call('ACL', 'DRYRUN', 'u', name, key, ...rest) === 'OK',
    );
    expect(allowed, name).toEqual(categories.includes('write') ? ['both'] : ['readable', 'both']);
  }
});

test.each([
  ['~own:*', 'TS.MADD own:1 1 1 doc:2 1 1'],
  ['~own:*', 'TS.NRANGE 2 own:1 doc:2 - +'],
  ['~own:*', 'TS.CREATERULE own:1 doc:2 AGGREGATION sum 1'],
  ['~own:*', 'TS.DELETERULE doc:2 own:1'],
  ['~* -@dangerous', 'FT.DROPINDEX i DD'],
  ['~* -@dangerous', 'FT.TAGVALS i t'],
  ['~* -@admin', 'FT._LIST'],
  ['~* -@admin', 'FT.CONFIG GET *'],
  ['%R~*', 'FT.DROPINDEX i DD'],
  ['~own:*', 'FT.DROPINDEX i DD'],
  ['%W~*', 'FT.SEARCH i *'],
  ['~own:*', 'FT.AGGREGATE i * LOAD *'],
  ['~own:*', 'FT.TAGVALS i t'],
  ['~own:*', 'FT.CURSOR READ i 1'],
  ['~own:*', 'JSON.MGET own:1 doc:1 $'],
  ['~own:*', 'JSON.MSET own:1 $ 1 doc:2 $ 1'],
  ['~own:*', 'JSON.DEBUG MEMORY doc:1'],
])('a user with +@all %s cannot run %s', (rules, command) => {
  const server = new SearchServer();
  server.line('FT.CREATE i PREFIX 1 doc: SCHEMA t TAG');
  server.line('HSET doc:1 t secret');
  server.line(`ACL SETUSER u on nopass +@all ${rules}`);
  server.line('AUTH u any');
  expect(server.line(command)).toMatch(/^-NOPERM/);
  expect(server.line('DBSIZE')).toBe(1);
});
