/**
 * Random commands of all types change the data. A snapshot or history must keep giving the replies that the live data
 * gave at that time, and a version must change whenever its key does.
 *
 *   PROPERTY_SEED=random PAST_ROUNDS=3000 npx vitest run test/e2e/versions/generated-pasts
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FLAG } from '../../../src/engine/api/spec/spec.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { Args } from '../../../src/resp/args.ts';
import { seedOf } from '../../support/property-seed.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import type { Words } from '../differential/arbitrary-parts.ts';
import { repliesAgree } from '../differential/reply-agreement.ts';
import { pipelines } from '../replication/replicated-arbitraries.ts';
import { type Caller, VersionRig } from './version-rig.ts';

const ROUNDS = Number(process.env['PAST_ROUNDS'] ?? 60);
const SEED = seedOf('PAST_SEED');
const REPLAY = `PAST_SEED=${SEED} PAST_ROUNDS=${ROUNDS} npx vitest run test/e2e/versions/generated-pasts`;
const READERS = 5;
/** The replies of these commands depend on randomness, on key access, or on how the elements are stored. */
const UNSTABLE = /rand|scan|^dump|^memory|^object/;

const CONTENT: Record<string, (key: string) => Words> = {
  string: (key) => ['GET', key],
  list: (key) => ['LRANGE', key, '0', '-1'],
  set: (key) => ['SMEMBERS', key],
  zset: (key) => ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
  hash: (key) => ['HGETALL', key],
  stream: (key) => ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'],
};

const commandOf = (words: Words) => COMMANDS.lookup(Args.of(...words));
const keysOf = (caller: Caller) => (caller.call('KEYS', '*') as string[]).filter((key) => !key.includes(':history'));

function isRead(words: Words): boolean {
  const command = commandOf(words);
  return command !== null && (command.flagBits & FLAG.readonly) !== 0 && !UNSTABLE.test(command.fullName);
}

const ROUND_COMMANDS = (await fc.sample(pipelines(25), { seed: SEED, numRuns: ROUNDS })).map((commands, round) => [
  ...commands.filter(
    (words) =>
      ((commandOf(words)?.flagBits ?? 0) & FLAG.blocking) === 0 ||
      (words[0].startsWith('X') && !words.includes('BLOCK')),
  ),
  ['SELECT', '0'],
  ['HSET', 'timed', `f${round % 7}`, String(round)],
  ['HPEXPIRE', 'timed', String(1 + (round % 30)), 'FIELDS', '1', `f${round % 5}`],
  ['SETRANGE', `long${round % 2}`, String((round * 7919) % 90_000), String(round)],
  ['DEL', `long${round % 9}`],
]);
const READS = ROUND_COMMANDS.flat().filter(isRead);

function readsOfKey(caller: Caller, key: string): Words[] {
  const content = CONTENT[caller.call('TYPE', key) as string];
  return [['TYPE', key], ['PEXPIRETIME', key], ...(content === undefined ? [] : [content(key)])];
}

function rigWith(isCompact: boolean): VersionRig {
  const rig = new VersionRig();
  const small = new Map([
    ['hash-max-listpack-entries', 1],
    ['set-max-listpack-entries', 1],
    ['set-max-intset-entries', 1],
    ['zset-max-listpack-entries', 1],
    ['list-max-listpack-size', 2],
  ] as const);
  if (!isCompact) rig.settings.change(() => small);
  rig.settings.refresh();
  return rig;
}

function scanAll(reader: Caller): string[] {
  const keys: string[] = [];
  let cursor = '0';
  do {
    const page = reader.call('SCAN', cursor, 'COUNT', 2) as [string, string[]];
    cursor = page[0];
    keys.push(...page[1]);
  } while (cursor !== '0');
  return keys.sort();
}

/** Records the replies that the live data gives now. */
function remember(present: Caller, reads: Words[]): [Words, Buffer][] {
  // The reads run once beforehand, because PFCOUNT changes bytes and lookups delete expired keys and fields.
  const all = () => [...reads, ...keysOf(present).flatMap((key) => readsOfKey(present, key))];
  for (const words of all()) present.raw(words);
  return all().map((words) => [words, present.raw(words)]);
}

function compare(reader: Caller, replies: readonly [Words, Buffer][]): void {
  for (const [words, wanted] of replies) {
    const got = reader.raw(words);
    if (!got.equals(wanted) && !repliesAgree(words, got, wanted))
      expect(got.toString('latin1'), `${words.join(' ')}\n${REPLAY}`).toBe(wanted.toString('latin1'));
  }
}

/** Starts or stops copy-on-write capture in all shards, as a BGSAVE does. */
function switchFileSnapshot(rig: VersionRig, isOn: boolean): void {
  for (const store of rig.outside.snapshots) {
    if (isOn === store.inUse()) continue;
    if (isOn) store.begin();
    else for (store.end(); store.clear(100););
  }
}

test.each([true, false])('later writes do not change the replies of a snapshot; compact encodings: %s', (isCompact) => {
  const rig = rigWith(isCompact);
  const roll = dice(SEED);
  const writer = rig.caller();
  const readers = Array.from({ length: READERS }, () => ({ caller: rig.caller(), check() {} }));
  for (const commands of ROUND_COMMANDS) {
    for (const words of commands) writer.raw(words);
    rig.nowMs += roll(8);
    if (roll(3) === 0) rig.settle();
    if (roll(4) === 0) switchFileSnapshot(rig, roll(2) === 0);
    // Readers with a higher index are replaced less often, so they live longest.
    const reader = readers[roll(1 + roll(READERS))];
    reader.check();
    const replies = remember(writer, [...Array.from({ length: 60 }, () => READS[roll(READS.length)]), ['DBSIZE']]);
    const keys = keysOf(writer).sort();
    expect(reader.caller.line('CLIENT SNAPSHOT ON')).toBe('OK');
    reader.check = () => {
      compare(reader.caller, replies);
      expect(scanAll(reader.caller), REPLAY).toEqual(keys);
      expect(keys.length === 0 ? [null] : keys, REPLAY).toContain(reader.caller.call('RANDOMKEY'));
    };
  }
  for (const { caller, check } of readers) {
    check();
    caller.line('CLIENT SNAPSHOT OFF');
  }
  switchFileSnapshot(rig, false);
  writer.call('FLUSHALL');
  rig.settle();
  expect(rig.outside.liveBytes()).toBe(0);
  for (const { blocks } of rig.outside.versions) {
    expect([blocks.readers, blocks.neededBytes, blocks.live.capturing()]).toEqual([0, 0, false]);
    // Only the root and one page of the empty table remain.
    expect(blocks.store.liveBlocks()).toBeLessThanOrEqual(2);
  }
});

test('histories reproduce the replies of each point in time', () => {
  const rig = rigWith(true);
  const [writer, reader] = [rig.caller(), rig.caller()];
  const roll = dice(SEED);
  // FLUSH and SWAPDB also remove or move histories. The other commands change bytes that are not part of the value.
  const isLeftOut = (word: string) => /^(FLUSH|SWAPDB|PFCOUNT|XREADGROUP|XCLAIM|XAUTOCLAIM)/i.test(word);
  const reads = READS.filter((words) => !/^(KEYS|DBSIZE|OBJECT|PFCOUNT)$/i.test(words[0]));
  rig.keepHistory('db:0 1h');
  const moments = ROUND_COMMANDS.map((commands) => {
    rig.nowMs += 1 + roll(8);
    if (roll(3) === 0) rig.settle();
    for (const words of commands) if (!words.some(isLeftOut)) writer.raw(words);
    return {
      atMs: rig.nowMs,
      replies: remember(
        writer,
        Array.from({ length: 30 }, () => reads[roll(reads.length)]),
      ),
    };
  });
  for (const { atMs, replies } of moments) {
    expect(reader.call('CLIENT', 'SNAPSHOT', 'AT', atMs)).toBe('OK');
    compare(reader, replies);
  }
});

test('OBJECT VERSION never returns the same version for two different values of a key', () => {
  const rig = rigWith(true);
  for (const journal of rig.journals) journal.enabled = false;
  const [writer, reader] = [rig.caller(), rig.caller()];
  const values = new Map<string, string>();
  const keys = new Set<string>();
  let repeats = 0;
  for (const [i, words] of ROUND_COMMANDS.flat().entries()) {
    writer.raw(words);
    if (i % 8 !== 0) continue;
    rig.nowMs++;
    if (i % 56 === 0) rig.settle();
    for (const key of keysOf(reader)) keys.add(key);
    for (const key of keys) {
      const version = `${key} ${reader.call('OBJECT', 'VERSION', key)}`;
      const value = Buffer.concat(readsOfKey(reader, key).map((read) => reader.raw(read))).toString('latin1');
      if (values.has(version)) repeats++;
      else values.set(version, value);
      if (values.get(version) !== value) expect(value, `${version}\n${REPLAY}`).toBe(values.get(version));
    }
  }
  expect(repeats).toBeGreaterThan(values.size);
});

test.each(['CLIENT ONCE', 'CLIENT SNAPSHOT'])('writes give the same results with and without %s', (mode) => {
  const [plain, moded] = [rigWith(true).caller(), rigWith(true).caller()];
  const isWrite = (words: Words) =>
    commandOf(words)?.isWrite &&
    commandOf(words)!.arityFits(words.length) &&
    !/^(FLUSH|SWAPDB|FUNCTION|SORT)/i.test(words[0]);
  for (const [i, words] of ROUND_COMMANDS.flat().filter(isWrite).entries()) {
    const wanted = plain.raw(words).toString('latin1');
    const message = `${words.join(' ')}\n${REPLAY}`;
    if (mode === 'CLIENT SNAPSHOT') {
      moded.line('CLIENT SNAPSHOT ON; MULTI');
      moded.raw(words);
      expect(moded.raw(['EXEC']).toString('latin1'), message).toBe(`*1\r\n${wanted}`);
      continue;
    }
    for (let attempt = 0; attempt < 2; attempt++) {
      moded.call('CLIENT', 'ONCE', 's', i + 1);
      expect(moded.raw(words).toString('latin1'), message).toBe(wanted);
    }
  }
  compare(moded, remember(plain, [['DBSIZE']]));
});
