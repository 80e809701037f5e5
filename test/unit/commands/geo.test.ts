import { beforeEach, describe, expect, it } from 'vitest';
import { decodeReply, type Reply, ReplyError } from '../../support/reply-reader.ts';
import { InProcess } from './in-process.ts';

let server: InProcess;
const call = (...words: (string | number)[]): Reply => decodeReply(Buffer.from(server.run(...words), 'latin1'));
const error = (...words: (string | number)[]): string => {
  const reply = call(...words);
  if (!(reply instanceof ReplyError)) throw new Error(`${words.join(' ')} was not refused`);
  return reply.message;
};

describe('geo commands', () => {
  beforeEach(() => {
    server = new InProcess();
    call('GEOADD', 'sicily', '13.361389', '38.115556', 'Palermo', '15.087269', '37.502669', 'Catania');
  });

  it('locations are stored as scores of a sorted set', () => {
    expect(call('ZRANGE', 'sicily', 0, -1, 'WITHSCORES')).toEqual([
      ...['Palermo', '3479099956230698', 'Catania', '3479447370796909'],
    ]);
    expect(call('GEOADD', 'sicily', 'NX', 0, 0, 'Palermo')).toBe(0);
    expect(call('GEOADD', 'sicily', 'XX', 'CH', 14, 38, 'Palermo', 0, 0, 'nobody')).toBe(1);
    expect(error('GEOADD', 'sicily', 'NX', 'XX', 14, 38, 'a')).toBe('ERR syntax error');
    expect(error('GEOADD', 'sicily', 181, 0, 'a')).toBe('ERR invalid longitude,latitude pair 181.000000,0.000000');
    expect(error('GEOADD', 'sicily', 0, 0, 'a', 'x', 0, 'b')).toBe('ERR value is not a valid float');
    expect(call('ZCARD', 'sicily')).toBe(2);
  });

  it('GEOPOS, GEODIST and GEOHASH return coordinates, distances and geohashes, or nil for a missing member', () => {
    expect(call('GEOPOS', 'sicily', 'Palermo', 'nobody')).toEqual([
      ['13.36138933897018433', '38.11555639549629859'],
      null,
    ]);
    expect(call('GEODIST', 'sicily', 'Palermo', 'Catania')).toBe('166274.1516');
    expect(call('GEODIST', 'sicily', 'Palermo', 'Catania', 'km')).toBe('166.2742');
    expect(call('GEODIST', 'sicily', 'Palermo', 'nobody')).toBe(null);
    expect(error('GEODIST', 'sicily', 'Palermo', 'Catania', 'ell')).toMatch(/^ERR unsupported unit/);
    expect(call('GEOHASH', 'sicily', 'Palermo', 'Catania', 'nobody')).toEqual(['sqc8b49rny0', 'sqdtr74hyu0', null]);
    expect(call('GEOHASH', 'none', 'a')).toEqual([null]);
  });

  it('GEOSEARCH and GEORADIUS return the members within a radius or a box', () => {
    call('GEOADD', 'sicily', '12.758489', '38.788135', 'edge1', '17.241510', '38.788135', 'edge2');
    const from = ['FROMLONLAT', 15, 37] as const;
    expect(call('GEOSEARCH', 'sicily', ...from, 'BYRADIUS', 200, 'km', 'ASC')).toEqual(['Catania', 'Palermo']);
    expect(call('GEOSEARCH', 'sicily', ...from, 'BYBOX', 400, 400, 'km', 'ASC', 'WITHDIST')).toEqual([
      ['Catania', '56.4413'],
      ['Palermo', '190.4424'],
      ['edge2', '279.7403'],
      ['edge1', '279.7405'],
    ]);
    expect(call('GEOSEARCH', 'sicily', 'FROMMEMBER', 'Palermo', 'BYRADIUS', 1, 'm', 'WITHHASH')).toEqual([
      ['Palermo', 3479099956230698],
    ]);
    expect(call('GEORADIUS', 'sicily', 15, 37, 200, 'km', 'COUNT', 1)).toEqual(['Catania']);
    expect(call('GEORADIUSBYMEMBER_RO', 'sicily', 'Catania', 300, 'km', 'DESC', 'COUNT', 2)).toEqual([
      'edge1',
      'edge2',
    ]);
    expect(error('GEOSEARCH', 'sicily', 'BYRADIUS', 1, 'm', 'ASC', 'ASC')).toMatch(/exactly one of FROMMEMBER/);
    expect(error('GEOSEARCH', 'sicily', 'BYPOLYGON', 2, 0, 0, 1, 1)).toMatch(/at least 3 vertices/);
    expect(error('GEOSEARCH', 'sicily', 'BYPOLYGON', 3, 0, 0, 1, 1)).toMatch(/at least 3 vertices/);
    expect(error('GEOSEARCH', 'sicily', 'BYPOLYGON', 'x', 0, 0, 1, 1)).toBe('ERR invalid number of vertices');
    expect(error('GEOSEARCH', 'sicily', ...from, 'BYPOLYGON', 3, 0, 0, 4, 0, 2, 4)).toBe('ERR syntax error');
    expect(error('GEOSEARCH', 'sicily', ...from, 'ASC', 'ASC')).toMatch(/exactly one of BYRADIUS/);
    expect(error('GEOSEARCH', 'sicily', ...from, 'BYRADIUS', 1, 'm', 'ANY')).toMatch(/ANY argument requires COUNT/);
    expect(error('GEOSEARCH', 'sicily', 'FROMMEMBER', 'nobody', 'BYRADIUS', 1, 'm')).toMatch(/could not decode/);
    expect(error('GEORADIUS', 'sicily', 15, 37, -1, 'km')).toBe('ERR radius cannot be negative');
  });

  it('GEOSEARCH BYPOLYGON returns the members within a polygon', () => {
    call('GEOADD', 'g', 1, 1, 'a', 2, 2, 'b', 3, 1, 'c', 5, 5, 'd', -1, -1, 'e', 1.5, 1.2, 'f');
    const triangle = ['BYPOLYGON', 3, 0, 0, 4, 0, 2, 4] as const;
    expect(call('GEOSEARCH', 'g', ...triangle, 'ASC', 'WITHDIST')).toEqual([
      ...[
        ['f', '57551.9352'],
        ['b', '74117.4003'],
      ],
      ...[
        ['c', '117231.3812'],
        ['a', '117231.4063'],
      ],
    ]);
    expect(call('GEOSEARCH', 'g', ...triangle, 'COUNT', 1)).toEqual(['f']);
    server.effects();
    expect(call('GEOSEARCHSTORE', 'found', 'g', ...triangle)).toBe(4);
    expect(server.effects().join()).not.toMatch(/BYPOLYGON/);
    // This polygon spans more than half of the globe, so its center is on the opposite side.
    expect(call('GEOSEARCH', 'g', 'BYPOLYGON', 3, -179, -80, 179, -80, 0, 80)).toHaveLength(6);
  });

  it('stores search results, also under a key that is named like an option', () => {
    const near = ['FROMLONLAT', 15, 37, 'BYRADIUS', 200, 'km'] as const;
    expect(call('GEOSEARCHSTORE', 'found', 'sicily', ...near, 'STOREDIST')).toBe(2);
    expect(call('ZSCORE', 'found', 'Catania')).toMatch(/^56\.44125787/);
    expect(call('GEORADIUS', 'sicily', 15, 37, 200, 'km', 'STORE', 'STOREDIST')).toBe(2);
    expect(call('ZRANGE', 'STOREDIST', 0, -1)).toEqual(['Palermo', 'Catania']);
    expect(call('COMMAND', 'GETKEYS', 'GEORADIUS', 'k', 15, 37, 200, 'km', 'STORE', 'd')).toEqual(['k', 'd']);
    expect(call('GEORADIUS', 'none', 15, 37, 200, 'km', 'STORE', 'found')).toBe(0);
    expect(call('EXISTS', 'found')).toBe(0);
    expect(error('GEORADIUS', 'sicily', 15, 37, 200, 'km', 'STORE', 'd', 'WITHDIST')).toMatch(/is not compatible/);
    expect(error('GEORADIUS_RO', 'sicily', 15, 37, 200, 'km', 'STORE', 'd')).toBe('ERR syntax error');
  });
});
