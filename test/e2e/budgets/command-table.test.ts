/**
 * Runs worst-case invocations of every command in the command table against large values, on a server with a small heap
 * and low limits (rule "one budget"). No invocation may crash the server, block other clients for long, or use much
 * memory. A run takes an eighth of the commands, or those whose names match the regular expression BUDGET_COMMANDS.
 */
import { afterAll, describe, expect, test } from 'vitest';
import type { Command } from '../../../src/engine/api/command.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import type { Plant } from '../../support/planted-server.ts';
import { shareOf } from '../../support/property-seed.ts';
import { hostileLines, REPEATS } from './hostile-lines.ts';
import { MAX_PIECE_MS, WatchedServer } from './watched-server.ts';

/** Allows for the 256 MB heap, the 100 MB of maxmemory, and the server's own footprint. */
const MAX_PEAK_BYTES = 600 * 2 ** 20;
/**
 * If earlier commands leave more resident memory than this, the next command gets a fresh server, so that it can use
 * the whole heap without exceeding MAX_PEAK_BYTES.
 */
const MAX_START_BYTES = MAX_PEAK_BYTES - 256 * 2 ** 20;
/** Covers all invocations of one command, which take minutes on a busy machine. MAX_PIECE_MS limits each invocation. */
const COMMAND_TIMEOUT_MS = 600_000;

/**
 * Commands that run without yielding, in time proportional to argument count × data size, as in Redis and Valkey. They
 * are tested with short argument lists only.
 */
const BLOCKS_BY_NATURE: Readonly<Record<string, string>> = {
  'keys scan hscan sscan zscan': 'A pattern can be tried at each byte of each name.',
  'sort sort_ro': 'They look up each pattern for each element.',
  bitop: 'It reads each input.',
  'zunion zunionstore zinter zinterstore zintercard': 'They read each input, because each has a weight of its own.',
  'geosearch geosearchstore': 'They compare each member with each edge of a polygon.',
  exec: 'Each of its commands has a budget, and it has any number of them.',
  'eval eval_ro evalsha evalsha_ro fcall fcall_ro': 'Scripts have limits of their own, and can be killed.',
};

/** Commands that are not tested, with the reason. Most would change the server state that later invocations rely on. */
const LEFT_OUT: Readonly<Record<string, string>> = {
  'shutdown replicaof slaveof failover config|set acl|setuser client|pause client|kill': 'They change the server.',
  'flushall flushdb swapdb move': 'They would take the large values away, and no argument can multiply their work.',
  'monitor sync psync replconf client|reply wait waitaof': 'The connection would not end.',
  migrate: 'It connects to the host that it is given. test/e2e/clients/heap-limits.test.ts has its keys.',
  trimslots: 'Only a master can send it.',
  'ts._apply': 'Only an AOF can contain it.',
};

const namesIn = (table: Readonly<Record<string, string>>): string[] =>
  Object.keys(table).flatMap((names) => names.split(' '));
const isLeftOut = ({ fullName }: Command): boolean => /^debug\b/.test(fullName) || namesIn(LEFT_OUT).includes(fullName);
const SELECTED = process.env['BUDGET_COMMANDS'];
const TESTABLE = COMMANDS.byId.filter((command) => !command.isContainer && !isLeftOut(command));
const TESTED =
  SELECTED === undefined ? shareOf(TESTABLE, 8) : TESTABLE.filter(({ fullName }) => fullName.match(SELECTED));

/**
 * Runs the worst-case invocations of `command` and describes each violation. Stops at the first invocation that the
 * server does not survive.
 */
async function faultsOf(server: WatchedServer, command: Command): Promise<string[]> {
  const faults: string[] = [];
  let [hasList, hasRun] = [false, false];
  for (const line of hostileLines(command, namesIn(BLOCKS_BY_NATURE).includes(command.fullName) ? [10] : REPEATS)) {
    const { pieceMs, peakBytes, reply } = await server.run(line, command.isWrite);
    const shown = `${line.words
      .slice(0, 8)
      .map((word) => word.slice(0, 30))
      .join(' ')} (${line.words.length} words)`;
    if (pieceMs > MAX_PIECE_MS) faults.push(`${shown} holds up others for ${pieceMs} ms`);
    if (peakBytes > MAX_PEAK_BYTES) faults.push(`${shown} takes ${peakBytes} bytes`);
    if (reply.startsWith('-ERR internal')) faults.push(`${shown} gets ${reply}`);
    if (!server.isAlive) return faults;
    hasList ||= line.words.length > REPEATS[0];
    hasRun ||= !reply.startsWith('-');
  }
  if (hasList && !hasRun && command.run !== null)
    faults.push('All lines are refused: hostile-lines.ts needs ordinary values for it');
  return faults;
}

test('BLOCKS_BY_NATURE and LEFT_OUT name only existing commands', () => {
  const names = [...namesIn(BLOCKS_BY_NATURE), ...namesIn(LEFT_OUT)];
  expect(names.filter((name) => !COMMANDS.byId.some(({ fullName }) => fullName === name))).toEqual([]);
});

describe.runIf(process.platform === 'linux')('a command stays within budget', { timeout: COMMAND_TIMEOUT_MS }, () => {
  let server: WatchedServer | null = null;
  afterAll(() => server?.remove());

  test.each(TESTED.map((command) => [command.fullName, command] as const))('%s', async (_, command) => {
    if (server === null || !server.isAlive || server.residentBytes > MAX_START_BYTES) {
      await server?.remove();
      server = await WatchedServer.start();
    }
    expect(await faultsOf(server, command)).toEqual([]);
  });
});

const EXISTS = 'export function exists(ctx: CommandContext, args: Args, reply: ReplyWriter): void {';
/** Injected faults. Each makes EXISTS use one resource without bound, which `faultsOf` must detect. */
const UNBOUNDED: readonly (readonly [what: string, code: string, fault: RegExp])[] = [
  [
    'work',
    'for (let i = 1; i < args.count; i++) for (let k = 1; k < args.count; k++) ctx.findRead(k);',
    /holds up others/,
  ],
  [
    'heap',
    'const kept = []; for (let i = 1; i < args.count; i++) kept.push(new Array(100_000).fill(i));',
    /takes Infinity bytes/,
  ],
  [
    'buffers',
    'const kept = []; for (let i = 1; i < args.count && i < 800; i++) kept.push(Buffer.alloc(2 ** 20, 1));',
    /takes \d+ bytes/,
  ],
];

test.runIf(process.platform === 'linux').each(UNBOUNDED)(
  'the check detects a planted command that does not limit its %s',
  async (_, code, fault) => {
    const plant: Plant = { file: 'src/commands/generic/keys.ts', text: EXISTS, replacement: EXISTS + code };
    const server = await WatchedServer.start([plant]);
    try {
      expect((await faultsOf(server, COMMANDS.byName('exists')!)).join('\n')).toMatch(fault);
    } finally {
      await server.remove();
    }
  },
);
