/** A plain model of a user's rules. It takes a command's flags and key positions from the table, and nothing else. */

import type { CommandInfo } from '../../../../src/engine/api/spec/command-info.ts';
import { keyPositions } from '../../../../src/engine/api/spec/command-keys.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { Args } from '../../../../src/resp/args.ts';
import { keyOfHistory } from '../../../../src/storage/keyspace/own-keys.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { RUN_COMMANDS, RUNNER_SHA } from '../workload/units.ts';

export const USER = 'app';

export interface Rules {
  readonly exists: boolean;
  /** Names in lower case. */
  readonly deniedCommands: readonly string[];
  readonly mayWrite: boolean;
  /** The access to the keys with each prefix. */
  readonly keys: Readonly<Record<string, 'R' | 'RW'>>;
  readonly hasChannels: boolean;
}

export const ALL_RIGHTS: Rules = {
  exists: true,
  deniedCommands: [],
  mayWrite: true,
  keys: { '': 'RW' },
  hasChannels: true,
};
const DELETED: Rules = { exists: false, deniedCommands: [], mayWrite: false, keys: {}, hasChannels: false };

const KEY_RULES: readonly Rules['keys'][] = [
  { 'plain:': 'RW' },
  { 'cache:': 'RW' },
  { 'plain:': 'RW', 'cache:': 'R' },
  { '': 'R', 'cache:': 'RW' },
];

/** `names` are the commands that the user sends, each as often as it does. */
export function drawRules(choice: SeededChoice, names: readonly string[]): Rules {
  if (choice.chance(0.3)) return ALL_RIGHTS;
  if (choice.chance(0.12)) return DELETED;
  return {
    exists: true,
    deniedCommands: Array.from({ length: choice.between(0, 4) }, () => choice.one(names)),
    mayWrite: choice.chance(0.85),
    keys: choice.chance(0.5) ? ALL_RIGHTS.keys : choice.one(KEY_RULES),
    hasChannels: choice.chance(0.7),
  };
}

/** Returns the rules in the syntax of ACL SETUSER. */
export function wordsOf({ deniedCommands, mayWrite, keys, hasChannels }: Rules): Words {
  return [
    ...['reset', 'on', 'nopass', hasChannels ? 'allchannels' : 'resetchannels'],
    ...Object.entries(keys).map(([prefix, access]) => `${access === 'R' ? '%R' : ''}~${prefix}*`),
    ...['+@all', ...(mayWrite ? [] : ['-@write']), ...deniedCommands.map((name) => `-${name}`)],
  ];
}

/** Returns 'RW', 'R' or ''. A history has the permissions of its key (docs/guide/transactions.md). */
export function accessTo({ keys }: Rules, name: string): string {
  const key = keyOfHistory(name) ?? name;
  // As in Redis, no pattern matches the empty name, which only `~*` grants.
  if (key === '') return keys[''] === 'RW' ? 'RW' : '';
  const granted = Object.keys(keys).flatMap((prefix) => (key.startsWith(prefix) ? keys[prefix] : []));
  return granted.includes('RW') ? 'RW' : (granted[0] ?? '');
}

/** Returns true if the rules forbid a command with these keys, whatever it does with them. */
export function forbids(rules: Rules, { fullName, isWrite }: CommandInfo, keys: readonly string[]): boolean {
  return (
    !rules.exists ||
    rules.deniedCommands.includes(fullName.split('|')[0]) ||
    (isWrite && !rules.mayWrite) ||
    (/^s?publish$/.test(fullName) && !rules.hasChannels) ||
    keys.some((key) => accessTo(rules, key) === '')
  );
}

/** Returns true for a script whose calls are the lines of its unit. */
const isRunner = ([, script]: Words): boolean => [RUN_COMMANDS, RUNNER_SHA, 'run'].includes(script);

/** Returns true if the rules explain why a command was denied. */
export function mayDeny(rules: Rules, words: Words): boolean {
  const args = Args.ofList(words);
  const command = COMMANDS.lookupOwn(args);
  if (command === null) return false;
  const positions = new Int32Array(words.length);
  const count = command.arityFits(words.length) ? Math.max(keyPositions(command, args, positions), 0) : 0;
  const keys = Array.from(positions.subarray(0, count), (at) => words[at]);
  // These commands also use keys that are not their arguments.
  if (/^(ft\.|ts\.|sort)/.test(command.fullName) && rules.keys[''] !== 'RW') return true;
  // The scripts and functions that the command generator loads call these commands.
  const deniesCall = (name: string): boolean => mayDeny(rules, [name, keys[0] ?? '']);
  if (command.isScript && !isRunner(words) && ['APPEND', 'INCR'].some(deniesCall)) return true;
  // As in Redis, PFCOUNT writes its cache.
  const mayChange = command.isWrite || command.isScript || command.fullName === 'pfcount';
  return forbids(rules, command, keys) || (mayChange && keys.some((key) => accessTo(rules, key) !== 'RW'));
}
