/** Repositories of redis-om, with hashes and with JSON documents. */
import { type Entity, EntityId, Repository, Schema, type SchemaDefinition, type Search } from 'redis-om';
import { describe, expect, test } from 'vitest';
import { frameworkServer } from './framework-server.ts';

const { server, client } = await frameworkServer();

const FIELDS: SchemaDefinition = {
  artist: { type: 'string' },
  code: { type: 'string', caseSensitive: true },
  title: { type: 'text', sortable: true, weight: 2 },
  year: { type: 'number', sortable: true },
  genres: { type: 'string[]' },
  isLive: { type: 'boolean' },
  sold: { type: 'date', sortable: true },
  studio: { type: 'point' },
  note: { type: 'string', indexed: false },
};
const ALBUMS: Record<string, Entity> = {
  a: {
    artist: 'Mushroom Head',
    code: 'Ab',
    title: 'The Righteous and the Butterfly',
    year: 2014,
    note: 'signed',
    genres: ['metal', 'hip-hop'],
    isLive: false,
    sold: new Date('2020-01-01T10:00:00.500Z'),
    studio: { longitude: -81.69, latitude: 41.5 },
  },
  b: {
    artist: 'AC/DC',
    code: 'ab',
    title: 'Butterflies running wild',
    year: 1992,
    genres: ['rock', 'metal'],
    isLive: true,
    sold: new Date('2022-06-01'),
    studio: { longitude: 151.2, latitude: -33.87 },
  },
  c: { artist: 'Björk', title: 'Wild running water', year: 2001, genres: ['pop'], isLive: false },
};

/** Pairs of a query and the ids that it must find, one letter per id. */
const QUERIES: [(search: Search) => Search, string][] = [
  [(all) => all, 'abc'],
  [(all) => all.where('artist').eq('mushroom head'), 'a'],
  [(all) => all.where('artist').eq('AC/DC'), 'b'],
  [(all) => all.where('artist').eq('BJÖRK'), 'c'],
  [(all) => all.where('artist').not.eq('AC/DC'), 'ac'],
  [(all) => all.where('code').eq('Ab'), 'a'],
  [(all) => all.where('year').eq(2001), 'c'],
  [(all) => all.where('year').gt(2001), 'a'],
  [(all) => all.where('year').lte(2001), 'bc'],
  [(all) => all.where('year').not.between(2000, 2010), 'ab'],
  [(all) => all.where('isLive').true(), 'b'],
  [(all) => all.where('isLive').false(), 'ac'],
  [(all) => all.where('genres').contains('hip-hop'), 'a'],
  [(all) => all.where('genres').containsOneOf('pop', 'rock'), 'bc'],
  [(all) => all.where('genres').does.not.contain('metal'), 'c'],
  [(all) => all.where('sold').on(ALBUMS.a.sold as Date), 'a'],
  [(all) => all.where('sold').after('2021-01-01'), 'b'],
  [(all) => all.where('title').matches('butterfly'), 'ab'],
  [(all) => all.where('title').matches('wild run'), 'bc'],
  [(all) => all.where('title').matches('right*'), 'a'],
  [(all) => all.where('title').does.not.match('wild water'), 'ab'],
  [(all) => all.where('title').matchesExactly('running wild'), 'b'],
  [(all) => all.where('title').matches('woter', { fuzzyMatching: true }), 'c'],
  [(all) => all.where('studio').inRadius((circle) => circle.origin(-81.7, 41.4).radius(50).miles), 'a'],
  [(all) => all.where('studio').not.inRadius((circle) => circle.origin(-81.7, 41.4).radius(50).km), 'bc'],
  [(all) => all.where('genres').contains('metal').and('year').lt(2000).or('artist').eq('Björk'), 'bc'],
  [
    (all) =>
      all
        .where('isLive')
        .false()
        .and((or) => or.where('year').eq(1992).or('year').eq(2014)),
    'a',
  ],
];

const repositoryOf = (schema: Schema): Repository => new Repository(schema, client as never);
const idsOf = (entities: Entity[]): string => entities.map((entity) => entity[EntityId]).join('');

describe.each(['HASH', 'JSON'] as const)('with %s', (dataStructure) => {
  async function filled(): Promise<Repository> {
    const albums = repositoryOf(new Schema('album', FIELDS, { dataStructure }));
    await albums.createIndex();
    for (const [id, album] of Object.entries(ALBUMS)) await albums.save(id, album);
    return albums;
  }

  test('an entity comes back as it was saved', async () => {
    const albums = await filled();
    expect(await albums.fetch('a')).toMatchObject(ALBUMS.a);
    expect(await albums.search().where('year').eq(2014).first()).toEqual(await albums.fetch('a'));
  });

  test('each kind of condition finds its entities', async () => {
    const albums = await filled();
    for (const [build, ids] of QUERIES) {
      const search = build(albums.search());
      expect((await search.allIds()).sort().join(''), search.query).toBe(ids);
      expect(await search.count(), search.query).toBe(ids.length);
    }
    expect(idsOf(await albums.searchRaw('@genres:{metal} @year:[2000 +inf]').all())).toBe('a');
  });

  test('sorts, and reads in pages', async () => {
    const albums = await filled();
    expect(idsOf(await albums.search().sortAscending('year').all())).toBe('bca');
    expect(idsOf(await albums.search().sortDescending('title').page(1, 2))).toBe('ab');
    expect([await albums.search().minId('sold'), await albums.search().maxId('sold')]).toEqual(['a', 'b']);
    const saved = await Promise.all(Array.from({ length: 95 }, () => albums.save({ year: 1970 })));
    const found = await albums.search().where('year').eq(1970).allIds({ pageSize: 10 });
    expect(found.sort()).toEqual(saved.map((entity) => (entity as Entity)[EntityId]).sort());
  });

  test('searches follow changes, removal and expiry', async () => {
    const albums = await filled();
    const metal = async () => idsOf(await albums.search().where('genres').contains('metal').sortAsc('year').all());
    await albums.save({ ...(await albums.fetch('c')), genres: ['metal'] });
    expect(await metal()).toBe('bca');
    await albums.remove('b');
    await albums.expire('a', 3600);
    expect(await metal()).toBe('ca');
    await server.clock.advance(3_601_000);
    expect(await metal()).toBe('c');
  });

  test('a changed schema replaces the index, and a missing index can be dropped', async () => {
    await (await filled()).createIndex();
    const fields = { ...FIELDS, note: { type: 'string' } } as const;
    const albums = repositoryOf(new Schema('album', fields, { dataStructure, useStopWords: 'OFF' }));
    await albums.createIndex();
    expect(await albums.search().where('note').eq('signed').and('title').matches('the').allIds()).toEqual(['a']);
    await albums.dropIndex();
    await albums.dropIndex();
    expect([await client.ft._list(), await client.dbSize()]).toEqual([[], 3]);
  });
});

test('searches match nested JSON paths and arrays of numbers', async () => {
  const people = repositoryOf(
    new Schema('person', {
      city: { type: 'string', path: '$.address.city' },
      pets: { type: 'string[]', path: '$.pets[*].name' },
      scores: { type: 'number[]' },
    }),
  );
  await people.createIndex();
  await people.save('ada', { address: { city: 'London' }, pets: [{ name: 'Puff' }, { name: 'Rex' }], scores: [1, 9] });
  await people.save('bob', { address: { city: null }, pets: [], scores: [5] });
  expect(await people.search().where('city').eq('London').and('pets').contains('Rex').allIds()).toEqual(['ada']);
  expect(await people.search().where('scores').between(4, 6).allIds()).toEqual(['bob']);
  expect(await people.search().where('scores').gt(8).allIds()).toEqual(['ada']);
});
