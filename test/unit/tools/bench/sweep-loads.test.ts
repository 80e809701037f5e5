/** Checks that the sweep (bench/server/sweep) covers the command table, and that its loads keep doing real work. */
import { expect, test } from 'vitest';
import { operationSource, parseTemplate } from '../../../../bench/server/sweep/load-template.ts';
import { sweepData } from '../../../../bench/server/sweep/sweep-data.ts';
import { CAUSES, SUBSETS, WITHOUT_LOAD } from '../../../../bench/server/sweep/sweep-loads.ts';
import { causeList, type SweepRow } from '../../../../bench/server/sweep/sweep-tables.ts';
import type { Costs } from '../../../../bench/support/operation-costs.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { frameOf } from '../../../../src/resp/request-frame.ts';
import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { SKEIN, STOCK } from '../../../support/server-command.ts';
import { InProcess } from '../../commands/in-process.ts';

const TEMPLATES = Object.values(SUBSETS).flat();
const KEYS = 3;
const OPERATIONS = 2 * KEYS;
const BY_NAME = new Map(COMMANDS.byId.map((command) => [command.fullName, command]));
const SIZE_COMMANDS: Readonly<Record<string, string>> = {
  hash: 'HLEN',
  list: 'LLEN',
  set: 'SCARD',
  zset: 'ZCARD',
  stream: 'XLEN',
  array: 'ARCOUNT',
  vectorset: 'VCARD',
};
/**
 * Matches the destination keys of STORE commands. Their sizes vary with the source keys that the last such command
 * picked at random.
 */
const STORE_DESTINATIONS = /^[de]:/;

/** These loads measure a miss or an unchanged value on purpose, or 0 is their usual reply. */
const EXPECTED_IDLE = [
  'LREM l:# 0 none',
  'PFADD dense0 #',
  'SETBIT b:# 77 1',
  'KEYS none*',
  'PUBLISH news #',
  'OBJECT IDLETIME h:#',
];

function commandOf([name, subcommand]: readonly string[]) {
  return BY_NAME.get(`${name}|${subcommand}`.toLowerCase()) ?? BY_NAME.get(name.toLowerCase())!;
}

function isEmpty(reply: Reply): boolean {
  if (Array.isArray(reply)) return reply.every(isEmpty);
  return reply === null || reply === '' || (typeof reply === 'number' && reply <= 0);
}

/** A server with the data of the sweep. */
class SweepServer {
  private readonly server = new InProcess({ shards: 2 });

  constructor() {
    for (const command of sweepData(KEYS)) expect(this.call(...command)).not.toBeInstanceOf(ReplyError);
  }

  /** Runs a load twice, and returns the defects of the second run. */
  defectsOf(template: string): string[] {
    const draw = operationSource(template, KEYS, 0, 1);
    const run = () => Array.from({ length: OPERATIONS }, () => draw().map((words) => this.execute(words)));
    run();
    const before = this.sizes();
    const operations = run();
    const errors = operations.flat().flatMap(({ reply }) => [reply].flat().filter((one) => one instanceof ReplyError));
    if (errors.length > 0) return [errors[0].message];
    const isIdle = operations[0].some((_, i) => operations.every((results) => !results[i].didWork));
    return [...(isIdle ? ['idle'] : []), ...(this.sizes() === before ? [] : ['changes sizes'])];
  }

  /** A write has done work if it was journaled, and a read if it found something. XREADGROUP can be either. */
  private execute(words: string[]): { reply: Reply; didWork: boolean } {
    const reply = this.call(...words);
    const hasWritten = this.server.records().length > 0;
    const mustWrite = commandOf(words).spec.flags.includes('write') && !Array.isArray(reply) && reply !== 'QUEUED';
    const found = words[0] === 'XREADGROUP' && Array.isArray(reply) ? reply.flat().slice(1) : reply;
    return { reply, didWork: hasWritten || (!mustWrite && !isEmpty(found)) };
  }

  /** Lists all keys with their sizes. String lengths are rounded, because counters gain digits. */
  private sizes(): string {
    const keys = (this.call('KEYS', '*') as string[]).filter((key) => !STORE_DESTINATIONS.test(key)).sort();
    const sizeOf = (key: string): Reply => {
      const type = String(this.call('TYPE', key));
      return type === 'string' ? Number(this.call('STRLEN', key)) >> 5 : this.call(SIZE_COMMANDS[type], key);
    };
    return keys.map((key) => `${key} ${sizeOf(key)}`).join();
  }

  private call(...words: (string | number)[]): Reply {
    return decodeReply(this.server.runFrame(this.server.session, frameOf(words)));
  }
}

test('each data command has a benchmark workload, or a listed reason for having none', () => {
  const withLoad = new Set(TEMPLATES.flatMap(parseTemplate).map(commandOf));
  const withoutLoad = COMMANDS.byId
    .filter((command) => (command.usesData || command.spec.keys.length > 0) && !withLoad.has(command))
    .map(({ fullName }) => fullName)
    .filter((name) => !name.endsWith('|help'));
  const patterns = Object.values(WITHOUT_LOAD).flat();
  const matches = (pattern: string, name: string): boolean =>
    pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : [name, name.split('|')[0]].includes(pattern);
  expect({
    missing: withoutLoad.filter((name) => !patterns.some((pattern) => matches(pattern, name))),
    needless: patterns.filter((pattern) => !withoutLoad.some((name) => matches(pattern, name))),
  }).toEqual({ missing: [], needless: [] });
});

test('no workload gets an error, has no effect unexpectedly, or makes the data grow or shrink', () => {
  const server = new SweepServer();
  const defects = TEMPLATES.flatMap((template) => server.defectsOf(template).map((defect) => `${template}: ${defect}`));
  expect(defects).toEqual(EXPECTED_IDLE.map((template) => `${template}: idle`));
});

test('the workload check detects errors, commands without effect, and changes of the data size', () => {
  const server = new SweepServer();
  expect(server.defectsOf('LPOP l:#')).toEqual(['changes sizes']);
  expect(server.defectsOf('APPEND v:# $value')).toEqual(['changes sizes']);
  expect(server.defectsOf('SPOP s:# 100')).toEqual(['idle']);
  expect(server.defectsOf('SET w:@ a ; DEL k:@')).toEqual(['idle']);
  expect(server.defectsOf('HGET h:# none')).toEqual(['idle']);
  expect(server.defectsOf('GET h:#')).toEqual([expect.stringContaining('WRONGTYPE')]);
});

test('the placeholder @ expands to different numbers for different clients', () => {
  const drawn = [0, 1, 2].flatMap((client) => Array.from({ length: 4 }, operationSource('@', 12, client, 3)));
  expect(drawn.map(Number).sort((a, b) => a - b)).toEqual([...Array(12).keys()]);
});

test('each stated cause belongs to a workload', () => {
  expect([...CAUSES.keys()].filter((template) => !TEMPLATES.includes(template))).toEqual([]);
});

test('the result page lists the workloads above four times the CPU time of Redis, with or without a cause', () => {
  const specs = [STOCK, SKEIN, SKEIN].map((command) => ({ name: command.kind, command }));
  const row = (template: string, ...ratios: number[]): SweepRow => ({
    template,
    costs: [1, ...ratios].map((cpuRatio) => ({ cpuRatio }) as Costs),
  });
  const rows = [row('INFO', 2, 5), row('VLINKS vectors #', 3, 4), row('GET k:#', 6, 1)];
  expect(causeList(specs, rows)).toEqual(['- `GET k:#`: **No cause is known.**', `- \`INFO\`: ${CAUSES.get('INFO')}`]);
});
