/**
 * Finds the commands of the command table that drop a large value, and repeats each of them on a server without
 * maintenance (rule "garbage has a bound"). The server is kept at its ceiling, so that its memory must not grow at all.
 */
import { describe, expect, test } from 'vitest';
import { UndoLog } from '../../../native-free-shm/snapshots/undo-log.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { THRESHOLDS } from '../../../src/thresholds.ts';
import { type Command, frame } from '../../support/resp-client.ts';
import { InProcess } from '../../unit/commands/in-process.ts';
import { hostileLines } from './hostile-lines.ts';
import { filling, restoring, TYPES } from './large-values.ts';

/** After these rounds, memory has reached its steady state. Ten times as many follow. */
const USUAL_ROUNDS = 2;
/** What the last step of freeing, and growth below the size that is checked, may leave. */
const SLACK_BYTES = 256 * 1024;
const MAX_WORD_BYTES = 100;
/** MIGRATE connects to a host, and clients cannot send the others. */
const LEFT_OUT = ['migrate', 'trimslots', 'ts._apply', 'restore-asking'];
/** The test would be void if it did not find at least these. */
const KNOWN = `del unlink copy rename restore set mset expire pexpireat sort sunionstore sinterstore sdiffstore zunionstore
  zinterstore zdiffstore zrangestore zremrangebyrank ltrim geosearchstore bitop xgroup|destroy json.set json.del flushdb`;

const server = new InProcess({ shards: 16, journalled: false });
const { access } = server;
const runAll = (commands: readonly Command[]): string[] =>
  commands.map((words) => server.runFrame(server.session, frame(words)).toString('latin1'));
const shardOf = (key: string): number => server.parts().executor.ctx.shardOfKey(Buffer.from(key), 0, key.length);
runAll(filling().filter(([name]) => !String(name).startsWith('FT.') || name === 'FT.SUGADD'));

// Only values of many blocks are freed in steps.
runAll([
  ['SELECT', 1],
  ['DEL', 'list'],
  ['RPUSH', 'list', ...Array(20_000).fill('1'.repeat(50))],
  ['JSON.SET', 'json', '$.e', JSON.stringify(Array(20_000).fill('x'.repeat(50)))],
  ['SELECT', 0],
]);

/** A hash tag whose shard no fixture uses, so that nothing frees the garbage in it. */
const ASIDE = Array.from({ length: 200 }, (_, i) => `{${i}}`).find((tag) =>
  [...TYPES, 'target'].every((key) => shardOf(key) !== shardOf(tag)),
)!;
const SHORT_PAYLOAD = (() => {
  server.run('SET', 'short', 1);
  return server.run('DUMP', 'short').replace(/^\$\d+\r\n|\r\n$/g, '');
})();

function freeGarbage(): void {
  for (const ks of access.spaces) while (ks.freeDropped(1024));
}

/** Makes some garbage, and then lets the data grow until the process is `excessBytes` above its ceiling. */
function exceedCeiling(excessBytes = 0): void {
  runAll([['SELECT', 2], ['FLUSHDB']]);
  freeGarbage();
  const ballast = Array.from({ length: 200 }, (_, i) => `ballast ${i}`).find((key) => shardOf(key) !== shardOf(ASIDE))!;
  runAll([
    ['SADD', ASIDE, ...Array.from({ length: 200 }, (_, i) => `member ${i}`)],
    ['DEL', ASIDE],
    ['SETRANGE', ballast, THRESHOLDS.garbageLimitBytes + excessBytes, 'x'],
    ['SELECT', 0],
  ]);
}

/** Gives large values to the keys of a line. A string is freed at once, so a set may stand in for it. */
function refill(subject: string, keepsString: boolean): void {
  runAll([
    ['DEL', subject, 'target'],
    ['SELECT', 1],
    ['COPY', subject === 'string' && !keepsString ? 'set' : subject, subject, 'DB', 0],
    ['COPY', 'list', 'target', 'DB', 0],
    ['SELECT', 0],
  ]);
}

/** Returns the bytes by which repeating `round` makes the memory grow after its usual rounds. */
function growthOf(round: () => void): number {
  exceedCeiling();
  const ceiling = access.liveBytes();
  const sizes = Array.from({ length: 11 * USUAL_ROUNDS }, () => {
    round();
    return access.liveBytes();
  });
  return Math.max(...sizes.slice(USUAL_ROUNDS)) - Math.max(ceiling, ...sizes.slice(0, USUAL_ROUNDS));
}

test('every command that drops a large value can be repeated without growing', () => {
  const found = new Map<string, number>();
  for (const command of COMMANDS.byId) {
    const { fullName, isWrite, isContainer, spec } = command;
    if (!isWrite || isContainer || spec.flags.includes('blocking') || LEFT_OUT.includes(fullName)) continue;
    // FLUSHALL and SWAPDB would take the fixtures away. The unit tests repeat FLUSHALL and FT.DROPINDEX.
    if (spec.keys.length === 0 && fullName !== 'flushdb') continue;
    const keepsString = spec.group === 'bitmap';
    let isFilled = '';
    for (const line of hostileLines(command, [1])) {
      if (line.words.some((word) => word.length > MAX_WORD_BYTES)) continue;
      const words = [...line.words];
      // The generator knows no valid payload, and would rename the key to itself.
      if (fullName === 'restore') words[command.payloadArg] = SHORT_PAYLOAD;
      if (fullName === 'rename') words[2] = 'target';
      const bytes = words.map((word) => Buffer.from(word, 'latin1'));
      if (isFilled !== line.subject) refill(line.subject, keepsString);
      freeGarbage();
      isFilled = runAll([bytes])[0].startsWith('-') ? line.subject : '';
      if (!access.spaces.some((ks) => ks.hasDropped)) continue;
      const round = (): void => {
        refill(line.subject, keepsString);
        runAll([bytes]);
      };
      refill(line.subject, keepsString);
      found.set(fullName, growthOf(round));
      break;
    }
  }
  expect([...found].filter(([, bytes]) => bytes > SLACK_BYTES)).toEqual([]);
  expect(KNOWN.split(/\s+/).filter((name) => !found.has(name))).toEqual([]);
}, 600_000);

describe.each(TYPES)('a large %s', (type) => {
  test('can be replaced without growing', () => {
    runAll(restoring([type]));
    expect(growthOf(() => runAll(restoring([type])))).toBeLessThan(SLACK_BYTES);
  });

  test('is whole again after the rollback of a deletion that has freed a part of it', () => {
    runAll(restoring([type]));
    const ks = access.spaces[shardOf(type)];
    const dump = server.run('DUMP', type);
    for (const share of [0.1, 0.5, 0.9]) {
      exceedCeiling(Math.floor(share * Number(server.run('MEMORY', 'USAGE', type, 'SAMPLES', 0).slice(1))));
      const [log, bytes, deferredBytes] = [new UndoLog(ks.arena), ks.arena.liveBytes(), ks.arena.deferredBytes];
      log.begin();
      ks.beginUndoable();
      server.run('DEL', type);
      log.undo();
      ks.undo();
      expect(ks.arena.deferredBytes).toBeGreaterThan(deferredBytes);
      expect(ks.arena.liveBytes()).toBe(bytes);
      expect(server.run('DUMP', type) === dump).toBe(true);
    }
  });
});
