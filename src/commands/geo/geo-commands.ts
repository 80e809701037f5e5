/** Geo commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  double,
  integer,
  keyArgument,
  oneKey,
  oneOf,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { geoadd, geodist, geohash, geopos } from './geo.ts';
import { type SearchForm, search, storingKeys } from './geo-find.ts';

const KEY = keyArgument();
const MEMBER = text('member');
const MEMBERS = optional(several(MEMBER));
const SEARCH_COMPLEXITY = 'O(N+log(M)) for N members in the cells around the shape and M members in total';
const UPPERCASE: [string, string] = ['7.0.0', 'Added support for uppercase unit names.'];

const POINT = [double('longitude'), double('latitude')];

const UNIT = oneOf('unit', token('M'), token('KM'), token('FT'), token('MI'));

const command = commandFamily('geo', 'geo');

const READ_KEY = oneKey(1, 'RO', 'access');
const READS: FlagName[] = ['readonly'];
const STORES: FlagName[] = ['write', 'denyoom'];

/** Describes the option COUNT with ANY. `anySince` is the version that added ANY. */
function count(anySince?: string): CommandDocArgument {
  const number: CommandDocArgument = { ...integer('count'), token: 'COUNT' };
  return optional(block('count-block', number, optionalToken('ANY', anySince)));
}

const ORDER = optional(oneOf('order', token('ASC'), token('DESC')));
const DETAILS = [optionalToken('WITHCOORD'), optionalToken('WITHDIST'), optionalToken('WITHHASH')];

/** The arguments of GEOSEARCH that specify the centre and the shape of the search area. */
const SHAPE = [
  optional(
    oneOf('from', { ...MEMBER, token: 'FROMMEMBER' }, { ...block('fromlonlat', ...POINT), token: 'FROMLONLAT' }),
  ),
  oneOf(
    'by',
    block('circle', { ...double('radius'), token: 'BYRADIUS' }, UNIT),
    block('box', { ...double('width'), token: 'BYBOX' }, double('height'), UNIT),
    block('polygon', { ...integer('num-vertices'), token: 'BYPOLYGON' }, several(block('vertices', ...POINT))),
  ),
];

const STORE = optional(
  oneOf(
    'store',
    { name: 'storekey', display: 'key', type: 'key', token: 'STORE', keySpecIndex: 1 },
    { name: 'storedistkey', display: 'key', type: 'key', token: 'STOREDIST', keySpecIndex: 2 },
  ),
);

function storedKey(keyword: string, begin: number): KeySpec {
  return { ...oneKey(begin, 'OW', 'update'), keyword };
}

/**
 * Builds the spec of a deprecated GEORADIUS command. `centre` lists the arguments between the key and the radius. If
 * `stores` is true, the command accepts STORE and STOREDIST.
 */
function radiusSearch(
  name: string,
  centre: readonly CommandDocArgument[],
  stores: boolean,
  since: string,
  summary: string,
): CommandSpec {
  const options = 4 + centre.length;
  const isPoint = centre === POINT;
  const form: SearchForm = {
    source: 1,
    options,
    centre: isPoint ? 'point' : 'member',
    stores: stores ? 'by option' : 'never',
  };
  const args = [KEY, ...centre, double('radius'), UNIT, ...DETAILS, count(isPoint ? '6.2.0' : undefined), ORDER];
  const spec = command(
    name,
    since,
    -options,
    stores ? STORES : READS,
    stores ? [READ_KEY, storedKey('STORE', options), storedKey('STOREDIST', options)] : [READ_KEY],
    {
      summary,
      complexity: SEARCH_COMPLEXITY,
      arguments: stores ? [...args, STORE] : args,
      run: (ctx, args, reply) => search(ctx, args, form, reply),
    },
  );
  if (stores) spec.findKeys = storingKeys(options);
  return { ...spec, deprecatedSince: '6.2.0', docFlags: ['deprecated'] };
}

const ANY_HISTORY: [string, string] = ['6.2.0', 'Added `ANY` after `COUNT`.'];

const GEOSEARCH: SearchForm = { source: 1, options: 2, centre: 'options', stores: 'never' };
const GEOSEARCHSTORE: SearchForm = { source: 2, options: 3, centre: 'options', stores: 'always' };

export const GEO_COMMANDS: readonly CommandSpec[] = [
  command('geoadd', '3.2.0', -5, STORES, [oneKey(1, 'RW', 'update')], {
    summary: 'Adds members with their longitudes and latitudes to a sorted set.',
    complexity: 'O(log(N)) for each added member, with N members in total',
    arguments: [
      KEY,
      optional(oneOf('condition', token('NX'), token('XX')), '6.2.0'),
      { name: 'change', type: 'pure-token', token: 'CH', optional: true, since: '6.2.0' },
      several(block('data', ...POINT, MEMBER)),
    ],
    history: [['6.2.0', 'Added `CH`, `NX` and `XX`.']],
    run: geoadd,
  }),
  command('geodist', '3.2.0', -4, READS, [READ_KEY], {
    summary: 'Returns the distance between two members.',
    complexity: 'O(1)',
    arguments: [KEY, { ...MEMBER, name: 'member1' }, { ...MEMBER, name: 'member2' }, optional(UNIT)],
    run: geodist,
  }),
  command('geohash', '3.2.0', -2, READS, [READ_KEY], {
    summary: 'Returns the geohash strings of members.',
    complexity: 'O(N) for N arguments',
    arguments: [KEY, MEMBERS],
    run: geohash,
  }),
  command('geopos', '3.2.0', -2, READS, [READ_KEY], {
    summary: 'Returns the longitudes and latitudes of members.',
    complexity: 'O(N) for N arguments',
    arguments: [KEY, MEMBERS],
    run: geopos,
  }),
  command('geosearch', '6.2.0', -7, READS, [READ_KEY], {
    summary: 'Returns the members inside a circle or a box.',
    complexity: SEARCH_COMPLEXITY,
    arguments: [KEY, ...SHAPE, ORDER, count(), ...DETAILS],
    history: [UPPERCASE],
    run: (ctx, args, reply) => search(ctx, args, GEOSEARCH, reply),
  }),
  command('geosearchstore', '6.2.0', -8, STORES, [oneKey(1, 'OW', 'update'), oneKey(2, 'RO', 'access')], {
    summary: 'Stores the members inside a circle or a box as a sorted set.',
    complexity: SEARCH_COMPLEXITY,
    arguments: [
      keyArgument('destination'),
      keyArgument('source', 1),
      ...SHAPE,
      ORDER,
      count(),
      optionalToken('STOREDIST'),
    ],
    history: [UPPERCASE],
    run: (ctx, args, reply) => search(ctx, args, GEOSEARCHSTORE, reply),
  }),
  {
    ...radiusSearch('georadius', POINT, true, '3.2.0', 'Returns or stores the members within a radius of a point.'),
    replacedBy: '`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` argument',
    history: [ANY_HISTORY, UPPERCASE],
  },
  {
    ...radiusSearch('georadius_ro', POINT, false, '3.2.10', 'Returns the members within a radius of a point.'),
    replacedBy: '`GEOSEARCH` with the `BYRADIUS` argument',
    history: [ANY_HISTORY],
  },
  {
    ...radiusSearch('georadiusbymember', [MEMBER], true, '3.2.0', 'Returns or stores the members near a member.'),
    replacedBy: '`GEOSEARCH` and `GEOSEARCHSTORE` with the `BYRADIUS` and `FROMMEMBER` arguments',
    history: [UPPERCASE],
  },
  {
    ...radiusSearch('georadiusbymember_ro', [MEMBER], false, '3.2.10', 'Returns the members near a member.'),
    replacedBy: '`GEOSEARCH` with the `BYRADIUS` and `FROMMEMBER` arguments',
  },
];
