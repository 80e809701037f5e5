/** Scorers, highlighting, summaries, and the settings of search. */
import { describe, expect, test } from 'vitest';
import { SearchServer } from './search-server.ts';

function withTexts(schema: string, texts: Record<string, string[]>, shards = 3): SearchServer {
  const server = new SearchServer({ shards });
  expect(server.line(`FT.CREATE i SCHEMA ${schema}`)).toBe('OK');
  for (const [key, [t, u = 'p']] of Object.entries(texts)) server.call('HSET', key, 't', t, 'u', u, 'g', 'fox');
  return server;
}

function scores(server: SearchServer, query: string, ...options: (string | number)[]): Record<string, number> {
  const all = server.keys(query, 'WITHSCORES', 'DIALECT', 2, ...options) as string[];
  return Object.fromEntries(all.flatMap((key, i) => (i % 2 === 0 ? [[key, Number(all[i + 1])]] : [])));
}

describe('scorers', () => {
  const apart = withTexts('t TEXT u TEXT g TAG', {
    a: ['red fox den'],
    b: ['red x fox y z den'],
    c: ['den x y z fox q r s t red'],
    d: ['red the of fox x', 'den'],
    e: ['red x y z den'],
    f: ['red'],
    g: ['red x1 x2 x3 x4 x5 x6 x7 x8 x9 fox den'],
  });
  const weighted = withTexts('t TEXT u TEXT WEIGHT 3', {
    a: ['red red fox', 'cat'],
    b: ['red big old fox', 'red'],
    c: ['fox', 'dog'],
    d: ['blue', 'x'],
    e: ['blue', 'y'],
  });

  // These are replies of RediSearch 1.2.2.
  test.each([
    [apart, 'TFIDF', 'red fox', { a: 2, b: 1, c: 0.4, d: 2, g: 0.2 }],
    [apart, 'TFIDF', 'red|fox|den', { a: 3, b: 1, c: 0.5, d: 1.5, e: 0.5, f: 1, g: 0.3 }],
    [weighted, 'TFIDF', 'red|fox', { a: 5 / 3, b: 2.25, c: 1 / 3 }],
    [weighted, 'DISMAX', 'red fox', { a: 3, b: 5 }],
    [weighted, 'DISMAX', 'red|fox', { a: 2, b: 4, c: 1 }],
    [weighted, 'DISMAX', 'red ~cat', { a: 5, b: 4 }],
    [weighted, 'DISMAX', 're*', { a: 2, b: 4 }],
    [weighted, 'DOCSCORE', 'red', { a: 1, b: 1 }],
    [weighted, 'HAMMING', 'red', { a: 0, b: 0 }],
  ])('%#: $1 gives the expected scores for the query $2', (server, scorer, query, expected) => {
    expect(scores(server, query, 'SCORER', scorer)).toEqual(expected);
  });

  test('TFIDF.DOCNORM and BM25 normalize by document length as Redis 8 does', () => {
    const filler = (count: number): string => Array.from({ length: count }, (_, i) => `w${i}`).join(' ');
    const server = withTexts('t TEXT', { a: [`the quick ${filler(6)}`], b: [`quick ${filler(12)} quick`] });
    expect(scores(server, 'quick', 'SCORER', 'TFIDF.DOCNORM')).toEqual({ a: 1 / 7, b: 1 / 7 });
    expect(scores(server, 'quick', 'SCORER', 'BM25')['b']).toBeCloseTo(0.22471909420069797, 8);
    expect(scores(weighted, 'cat', 'SCORER', 'TFIDF.DOCNORM')).toEqual({ a: (2 * 3) / 6 });
  });

  test('TFIDF scores an exact word and its stem as separate terms', () => {
    const server = withTexts('t TEXT', { a: ['shoes'], b: ['shoe'], c: ['shoes'] });
    expect(scores(server, 'shoes', 'SCORER', 'TFIDF')).toEqual({ a: 2, b: 2, c: 2 });
    expect(scores(server, 'shoe', 'SCORER', 'TFIDF')).toEqual({ a: 1, b: 2, c: 1 });
    expect(scores(server, 'shoes', 'SCORER', 'TFIDF', 'VERBATIM')).toEqual({ a: 1, c: 1 });
  });

  test('BM25STD can be scaled', () => {
    const { a, b } = scores(weighted, 'red');
    expect(scores(weighted, 'red', 'SCORER', 'BM25STD.NORM')).toEqual({ a: a / b, b: 1 });
    expect(scores(weighted, 'red', 'SCORER', 'BM25STD.TANH')['a']).toBe(Math.tanh(a / 4));
    expect(scores(weighted, 'red', 'SCORER', 'BM25STD.TANH', 'BM25STD_TANH_FACTOR', 9)['a']).toBe(Math.tanh(a / 9));
  });

  test('query weights scale scores, tag matches score 0, and FT.AGGREGATE ADDSCORES uses the scorer', () => {
    expect(scores(apart, '(den)=>{$weight: 4} @g:{fox}', 'SCORER', 'TFIDF')['a']).toBe(4);
    expect([scores(apart, '@g:{fox}')['a'], scores(apart, '*')['a']]).toEqual([0, 1]);
    expect(weighted.line('FT.AGGREGATE i cat SCORER DISMAX ADDSCORES')).toEqual([1, ['__score', '3']]);
    expect(weighted.line('FT.SEARCH i cat SCORER OWN')).toMatch(/is not one of BM25STD/);
    expect(weighted.line('FT.SEARCH i cat BM25STD_TANH_FACTOR 0')).toMatch(/from 1 to/);
  });
});

describe('HIGHLIGHT and SUMMARIZE', () => {
  const w = (from: number, to: number): string => Array.from({ length: to - from }, (_, i) => `w${from + i}`).join(' ');
  const LONG = `${w(0, 30)} fox ${w(30, 60)} dog ${w(60, 62)} Foxes, ${w(62, 100)} dog ${w(100, 130)} fox`;
  const marked = (text: string, query: string, options: string): string => {
    const server = withTexts('t TEXT', { a: [text] }, 1);
    const reply = server.call('FT.SEARCH', 'i', query, 'RETURN', 1, 't', ...options.split(' ')) as string[][];
    return Buffer.from(reply[2][1], 'latin1').toString();
  };

  test.each([
    ['The Foxes, a fox and a dog', 'fox -cat the', 'The <b>Foxes</b>, a <b>fox</b> and a dog'],
    ['London, lazy  dog', 'lond* "lazy dog"', '<b>London</b>, <b>lazy</b>  <b>dog</b>'],
    ['İİ ÄPFEL e\\-mail mail', '%apfel% e\\-mail', 'İİ <b>ÄPFEL</b> <b>e\\-mail</b> mail'],
    ['fox dog', '*', 'fox dog'],
  ])('in "%s", %s is highlighted', (text, query, expected) => expect(marked(text, query, 'HIGHLIGHT')).toBe(expected));

  // These are replies of RediSearch 1.2.2.
  test.each([
    [
      'SUMMARIZE',
      `${w(16, 30)} fox ${w(30, 45)}... ${w(47, 60)} dog w60 w61 Foxes, ${w(62, 75)}... ${w(86, 100)} dog ${w(100, 112)}... `,
    ],
    ['SUMMARIZE LEN 0', 'fox... dog w60 w61 Foxes... dog... '],
    ['SUMMARIZE LEN 5 FRAGS 1', 'w59 dog w60 w61 Foxes, w62... '],
    ['SUMMARIZE LEN 2 FRAGS 10 SEPARATOR |', 'w29 fox w30|dog w60 w61 Foxes|w99 dog w100|w129 fox|'],
    [
      'SUMMARIZE LEN 4 HIGHLIGHT',
      'w28 w29 <b>fox</b> w30 w31 w32... w59 <b>dog</b> w60 w61 <b>Foxes</b>, w62... w98 w99 <b>dog</b> w100 w101... ',
    ],
  ])('%s gives the expected text', (options, expected) => expect(marked(LONG, 'fox|dog', options)).toBe(expected));

  test('a summary removes line breaks, and its fragments do not overlap', () => {
    expect(marked('The quick \n fox.', 'fox', 'SUMMARIZE')).toBe('The quick fox.... ');
    const twice = `fox ${w(10, 20)} fox`;
    expect(marked(twice, 'fox', 'SUMMARIZE SEPARATOR |')).toBe(`fox ${w(10, 20)}|fox|`);
  });

  test('the summary of a text without matches is its beginning, as long as all fragments together', () => {
    expect(marked(w(100, 200), '*', 'SUMMARIZE')).toBe(w(100, 173));
    expect(marked(LONG, '*', 'SUMMARIZE LEN 2 FRAGS 1')).toBe(w(0, 6));
    expect(marked('汉'.repeat(200), '*', 'SUMMARIZE')).toBe('汉'.repeat(121));
    expect(marked(`字 ${'汉'.repeat(200)}`, '*', 'SUMMARIZE')).toBe(`字 ${'汉'.repeat(120)}`);
  });

  test('only the chosen TEXT fields change, under the names that they have in the reply', () => {
    const server = withTexts('t AS title TEXT u TEXT NOSTEM g TAG', { a: ['foxes', 'fox foxes'] });
    const fields = (options: string): unknown => (server.line(`FT.SEARCH i fox ${options}`) as unknown[])[2];
    expect(fields('HIGHLIGHT TAGS [ ]')).toEqual(['t', '[foxes]', 'u', '[fox] foxes', 'g', 'fox']);
    expect(fields('HIGHLIGHT FIELDS 1 title SUMMARIZE FIELDS 1 u RETURN 4 title AS u2 u')).toEqual([
      ...['u2', '<b>foxes</b>', 'u', 'fox foxes... '],
    ]);
    expect(server.line('FT.SEARCH i fox HIGHLIGHT FIELDS 1 x')).toMatch(/`x` is not in schema/);
    server.line('FT.CREATE j ON JSON SCHEMA $.t AS t TEXT');
    server.call('JSON.SET', 'j', '$', '{"t":"a fox"}');
    expect(server.line('FT.SEARCH j fox HIGHLIGHT RETURN 1 t')).toEqual([1, 'j', ['t', 'a <b>fox</b>']]);
    expect(server.line('FT.SEARCH j fox HIGHLIGHT')).toMatch(/need RETURN/);
  });

  test('fields that share a path are highlighted by their own type and stemming, also the SORTBY field', () => {
    const server = withTexts('t AS a TEXT SORTABLE t AS b TEXT NOSTEM t AS c TAG', { k: ['fox foxes'] });
    const fields = (options: string): unknown =>
      (server.line(`FT.SEARCH i fox HIGHLIGHT TAGS [ ] ${options}`) as unknown[])[2];
    expect(fields('RETURN 3 a b c')).toEqual(['a', '[fox] [foxes]', 'b', '[fox] foxes', 'c', 'fox foxes']);
    expect(fields('SORTBY a')).toEqual(['a', '[fox] [foxes]', 't', '[fox] [foxes]', 'u', 'p', 'g', 'fox']);
  });

  test('very long highlight tags around many matches give an error instead of a huge reply', () => {
    const server = withTexts('t TEXT', { a: ['fox '.repeat(5000)] });
    const tag = 'x'.repeat(2 ** 20);
    expect(server.call('FT.SEARCH', 'i', 'fox', 'HIGHLIGHT', 'TAGS', tag, tag)).toMatch(
      /^-(OOM|ERR a value is too long)/,
    );
  });
});

describe('settings', () => {
  test('each search setting changed by FT.CONFIG SET takes effect and is visible in CONFIG GET', () => {
    const server = withTexts('t TEXT u TEXT', { a: ['red', 'fox'], b: ['red'], c: ['red red'] });
    const change = (option: string, setting: string, value: string): void => {
      expect(server.call('FT.CONFIG', 'SET', option.toLowerCase(), value)).toBe('OK');
      expect(server.call('CONFIG', 'GET', setting)).toEqual([setting, value]);
      expect(server.call('FT.CONFIG', 'GET', option)).toEqual([[option, value]]);
    };
    expect([server.keys('@t:red fox'), server.keys('f*')]).toEqual([[], []]);
    change('DEFAULT_DIALECT', 'search-default-dialect', '2');
    change('MINPREFIX', 'search-min-prefix', '1');
    expect([server.keys('@t:red fox'), server.keys('f*')]).toEqual([['a'], ['a']]);
    change('DEFAULT_SCORER', 'search-default-scorer', 'DISMAX');
    expect(scores(server, 'red')['c']).toBe(2);
    change('MAXSEARCHRESULTS', 'search-max-search-results', '1');
    expect([server.keys('*'), server.line('FT.SEARCH i * NOCONTENT')]).toEqual([
      '-LIMIT exceeds maximum of 1',
      [3, 'a'],
    ]);
    expect([server.line('FT.CONFIG SET MAXSEARCHRESULTS -1'), server.keys('*')]).toEqual(['OK', ['a', 'b', 'c']]);
    change('CURSOR_MAX_IDLE', 'search-cursor-max-idle', '10');
    server.uptimeMs = () => 1;
    const [, cursor] = server.line('FT.AGGREGATE i * WITHCURSOR COUNT 1 MAXIDLE 5000') as [unknown, number];
    server.uptimeMs = () => 12;
    expect(server.call('FT.CURSOR', 'READ', 'i', cursor)).toMatch(/Cursor not found/);
  });

  test.each([
    ['FT.CONFIG SET TIMEOUT null', /couldn't be parsed/],
    ['FT.CONFIG SET DEFAULT_DIALECT 0', /between 1 and 2/],
    ['FT.CONFIG SET ON_TIMEOUT RETURN', /no partial search results/],
    ['FT.CONFIG SET NOGC true', /Invalid option/],
    ['BF.DEBUG a', /unknown command 'BF.DEBUG': BF.INFO shows/],
  ])('%s is refused', (line, error) => expect(new SearchServer().line(line)).toMatch(error));
});
