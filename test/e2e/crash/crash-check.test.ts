import { describe, expect, test } from 'vitest';
import type { Command } from '../../support/resp-client.ts';
import { STRING_MODEL } from '../checkers/string-model.ts';
import { ACKNOWLEDGED, checkRecovered, NOTHING } from './crash-check.ts';
import type { ClientHistory, KeyValues } from './crash-load.ts';

// With two shards, a and b are in different ones.
const KEYS = ['a', 'b'];

function history(commands: readonly Command[], acknowledged: number): ClientHistory {
  const states: KeyValues[] = [new Map()];
  for (const command of commands) states.push(STRING_MODEL.apply(states[states.length - 1], command).state);
  return { client: 0, keys: KEYS, commands: [...commands], states, ackedAtMs: Array(acknowledged).fill(0) };
}
const check =
  (run: ClientHistory, found: Record<string, string>, durable: typeof NOTHING = NOTHING) =>
  () =>
    checkRecovered(run, new Map(Object.entries(found)), { shards: 2, durable });

describe('single commands', () => {
  const run = history(
    [
      ['SET', 'a', '1'],
      ['SET', 'b', '1'],
      ['SET', 'a', '2'],
    ],
    2,
  );
  test('any prefix is allowed if nothing must be durable', () => {
    const allowed: Record<string, string>[] = [{}, { a: '1' }, { a: '1', b: '1' }, { a: '2', b: '1' }];
    for (const found of allowed) expect(check(run, found)).not.toThrow();
  });
  test('a command without an earlier one of another shard is allowed only with different policies', () => {
    const holes: Record<string, string>[] = [{ b: '1' }, { a: '2' }];
    for (const found of holes) {
      expect(check(run, found)).toThrow(/no prefix/);
      checkRecovered(run, new Map(Object.entries(found)), { shards: 2, durable: NOTHING, hasPrefixPerShard: true });
    }
  });
  test('acknowledged writes must be present, and unacknowledged ones may be', () => {
    expect(check(run, { a: '1', b: '1' }, () => ACKNOWLEDGED(run))).not.toThrow();
    expect(check(run, { a: '2', b: '1' }, () => ACKNOWLEDGED(run))).not.toThrow();
    expect(check(run, { a: '1' }, () => ACKNOWLEDGED(run))).toThrow(/must be there; lost: SET b 1/);
  });
  test('a state that never existed is rejected', () => {
    expect(check(run, { a: '3' })).toThrow(/never was/);
  });
});

describe('commands over both shards', () => {
  const run = history(
    [
      ['MSET', 'a', '1', 'b', '1'],
      ['RENAME', 'a', 'b'],
      ['SET', 'a', '3'],
    ],
    1,
  );
  test('a partly applied command is rejected', () => {
    expect(check(run, {})).not.toThrow();
    expect(check(run, { a: '1', b: '1' })).not.toThrow();
    expect(check(run, { a: '1' })).toThrow(/in part/);
    expect(check(run, { b: '1' })).not.toThrow(); // Valid: this is the state after both MSET and RENAME.
    expect(check(run, { a: '3', b: '1' })).not.toThrow();
  });
  test('a later command implies the earlier ones of its shard, including their parts on other shards', () => {
    const moved = history(
      [
        ['SET', 'a', '1'],
        ['RENAME', 'a', 'b'],
        ['SET', 'a', '3'],
      ],
      0,
    );
    expect(check(moved, { a: '3' })).toThrow(/in part/);
    expect(check(moved, { a: '3', b: '1' })).not.toThrow();
    expect(check(moved, { a: '1', b: '1' })).toThrow(/in part/);
  });
});
