/** Commands that set, return and remove the expiry of keys. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import {
  commandFamily,
  integer,
  keyArgument,
  NONDETERMINISTIC,
  oneKey,
  oneOf,
  optional,
  token,
} from '../../engine/api/spec-parts.ts';
import { expire, persist, ttl } from './expire.ts';

const command = commandFamily('generic', 'keyspace');

const CONDITION = optional(oneOf('condition', token('NX'), token('XX'), token('GT'), token('LT')), '7.0.0');

function expiry(unit: string, isRelative: boolean): string {
  return isRelative ? `the time to live of a key in ${unit}` : `the Unix time in ${unit} at which a key expires`;
}

function setter(name: string, since: string, unit: string, isRelative: boolean): CommandSpec {
  const unitMs = unit === 'seconds' ? 1000 : 1;
  return command(name, since, -3, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: `Sets ${expiry(unit, isRelative)}.`,
    complexity: 'O(1)',
    history: [['7.0.0', 'Added the conditions `NX`, `XX`, `GT` and `LT`.']],
    arguments: [
      keyArgument(),
      isRelative ? integer(unit) : { name: `unix-time-${unit}`, type: 'unix-time' },
      CONDITION,
    ],
    run: (ctx, args, reply) => expire(ctx, args, reply, name, isRelative ? ctx.nowMs : 0, unitMs),
  });
}

function reader(name: string, since: string, unit: string, isRelative: boolean): CommandSpec {
  const inSeconds = unit === 'seconds';
  const spec: CommandSpec = command(name, since, 2, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: `Returns ${expiry(unit, isRelative)}.`,
    complexity: 'O(1)',
    arguments: [keyArgument()],
    run: (ctx, _args, reply) => ttl(ctx, isRelative ? ctx.nowMs : 0, inSeconds, reply),
  });
  if (!isRelative) return spec;
  return { ...spec, tips: NONDETERMINISTIC, history: [['2.8.0', 'Returns -2 for a missing key.']] };
}

export const EXPIRE_COMMANDS: CommandSpec[] = [
  setter('expire', '1.0.0', 'seconds', true),
  setter('pexpire', '2.6.0', 'milliseconds', true),
  setter('expireat', '1.2.0', 'seconds', false),
  setter('pexpireat', '2.6.0', 'milliseconds', false),
  reader('ttl', '1.0.0', 'seconds', true),
  reader('pttl', '2.6.0', 'milliseconds', true),
  reader('expiretime', '7.0.0', 'seconds', false),
  reader('pexpiretime', '7.0.0', 'milliseconds', false),
  command('persist', '2.2.0', 2, ['write', 'fast'], [oneKey(1, 'RW', 'update')], {
    summary: 'Removes the expiry of a key.',
    complexity: 'O(1)',
    arguments: [keyArgument()],
    run: persist,
  }),
];
