/**
 * Tests `skein tune --live` against a running server. The bottlenecks are provoked in ways that remain detectable on an
 * overloaded machine. bench/server/planted-limits.ts provokes them with ordinary loads, and also covers a server
 * with spare capacity.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { evidenceBetween } from '../../../src/diagnosis/evidence.ts';
import type { Limit } from '../../../src/diagnosis/limit.ts';
import { type DiagnosisReport, diagnoseLive } from '../../../src/tools/tune/diagnose-server.ts';
import { withServer } from '../../../src/tools/tune/server-questions.ts';
import { watch } from '../../../src/tools/tune/server-watch.ts';
import { parseTuneOptions } from '../../../src/tools/tune/tune-options.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { HangingDisk } from '../health/hanging-disk.ts';

const servers = new ServerGroup();
let server: ServerProcess;
let admin: RespClient;
beforeAll(async () => {
  server = await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 2 } });
  admin = await server.connect();
});
beforeEach(async () => {
  for (const line of ['HOTKEYS STOP', 'HOTKEYS RESET', 'CONFIG SET maxmemory 0', 'FLUSHALL']) await run(line);
});
afterAll(() => servers.removeAll());

const run = (line: string) => admin.must(...line.split(' '));
const repeat = (count: number, line: (n: number) => string) =>
  admin.pipeline(Array.from({ length: count }, (_, n) => line(n).split(' ')));
const access = (port = server.port, login = '') =>
  parseTuneOptions(['--live', `redis://${login}127.0.0.1:${port}`]).liveServer!;
const live = (during: () => Promise<unknown>, target = access()) => diagnoseLive(target, 1, during);
const keysLine = ({ evidence }: DiagnosisReport) => evidence.find((line) => line.startsWith('Keys:'));

/** Watches until the verdict is `kind`, because a stall of the machine can dominate a short interval. */
async function untilLimit(kind: Limit['kind'], during: () => Promise<unknown>, target = access()): Promise<string> {
  let report!: DiagnosisReport;
  await waitUntil(`the limit ${kind}`, async () => (report = await live(during, target)).limit?.kind === kind);
  return report.limit!.reason;
}

function startProgram(seconds: number, ...more: string[]) {
  const args = ['tune', '--live', `127.0.0.1:${server.port}`, '--seconds', String(seconds), ...more];
  const child = spawn(SKEIN.program, [...SKEIN.args, ...args]);
  onTestFinished(() => void child.kill('SIGKILL'));
  let text = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (text += chunk));
  return { child, ended: once(child, 'close').then(([status]) => ({ status, text })) };
}

test('the program prints a verdict, sends an empty server only INFO and HOTKEYS, and leaves no session', async () => {
  await run('CONFIG RESETSTAT');
  const text = expect.stringMatching(
    /^The server has no known problem\.\n\nWhat was checked\n.*\n\nThe (server|limit) .*Next step: .*Evidence\n.* 0 commands\/s/s,
  );
  let result: unknown;
  // An overloaded machine can stall the server, which is a problem and has the status 3.
  await waitUntil('no stall', async () => (result = await startProgram(1).ended).status !== 3);
  expect(result).toEqual({ status: 0, text });
  const names = String(await run('INFO commandstats')).match(/(?<=cmdstat_)(?!hotkeys)[^:]+/g);
  expect(names?.sort()).toEqual(['config|resetstat', 'info']);
  expect(await run('HOTKEYS GET')).toBeNull();
});

test.runIf(process.platform !== 'win32')('Ctrl-C removes the HOTKEYS session', async () => {
  const { child, ended } = startProgram(3000);
  await waitUntil('keys are tracked', async () => (await run('HOTKEYS GET')) !== null);
  child.kill('SIGINT');
  expect(await ended).toEqual({ status: 130, text: 'skein tune: interrupted\n' });
  expect(await run('HOTKEYS GET')).toBeNull();
});

test('the program reports as JSON that maxclients has refused it', async () => {
  await run('CONFIG SET maxclients 1');
  const { status, text } = await startProgram(1, '--json').ended.finally(() => run('CONFIG SET maxclients 1000'));
  expect(status, text).toBe(4);
  expect(JSON.parse(text)).toMatchObject({
    status: 'critical',
    problems: [{ kind: 'connections-refused' }],
    limit: null,
  });
});

test('reports that CLIENT PAUSE ALL has held its own requests', async () => {
  const report = await live(() => run('CLIENT PAUSE 5000 ALL'));
  expect(report.problems.at(-1)?.nextStep).toContain('CLIENT PAUSE ALL');
});

test('counts OOM errors after index names have filled the table of error codes', async () => {
  await repeat(300, (n) => `FT.SEARCH missing${n} *`);
  await run('SET key value');
  await run('CONFIG SET maxmemory 1 maxmemory-policy noeviction');
  const { problems } = await live(() => repeat(346, () => 'SET key value'));
  expect(problems[0]).toMatchObject({ kind: 'writes-refused', evidence: expect.stringContaining('OOM: 346.') });
});

test('diagnoses a slow command, and an idle server afterwards', async () => {
  const script = 'local n = 0 for i = 1, 3e5 do n = n + #tostring(i) end return n';
  expect(await untilLimit('slow-command', () => admin.must('EVAL', script, 0))).toMatch(/^EVAL .* 1 slow call /);
  await untilLimit('idle', async () => {});
});

test.each([
  ['noeviction', 'refused with OOM'],
  ['allkeys-random', 'evicted'],
])('diagnoses memory as the bottleneck with the policy %s', async (policy, reason) => {
  await run(`CONFIG SET maxmemory 4mb maxmemory-policy ${policy}`);
  let next = 0;
  const write = () => repeat(100, () => `SETRANGE key:${next++} 20000 x`);
  expect(await untilLimit('memory', write)).toContain(reason);
});

// A command on a 64 KB value does not count as slow, but costs the server far more than the client. The worker is
// therefore saturated on a machine of any speed.
test.each([
  ['hot-key', () => 'BITOP NOT {tag}7 {tag}7', /^"\{tag\}7" had/],
  ['hot-shard', (n: number) => `BITOP NOT {tag}${n % 20} {tag}${n % 20}`, /^Shard \d had 100 %/],
  ['cores', (n: number) => `BITCOUNT {tag}${n % 20}`, /core|workers/],
] as const)('diagnoses the bottleneck %s', async (kind, line, reason) => {
  await repeat(20, (n) => `SETRANGE {tag}${n} 65535 x`);
  const commands = Array.from({ length: 500 }, (_, n) => line(n).split(' '));
  let [pipelines, isDone] = [0, false];
  const loads = [await server.connect(), await server.connect()].map(async (client) => {
    for (; !isDone; pipelines++) await client.pipeline(commands);
    client.close();
  });
  const during = (first = pipelines) => waitUntil('more pipelines', () => pipelines >= first + 4);
  expect(await untilLimit(kind, during).finally(() => (isDone = true))).toMatch(reason);
  await Promise.all(loads);
});

test('diagnoses an endless script, and suggests SCRIPT KILL', async () => {
  await run('CONFIG SET busy-reply-threshold 1');
  const ended = (await server.connect()).call('EVAL', 'while true do end', 0);
  await waitUntil('BUSY', async () => (await admin.call('GET', 'k')) !== null);
  const report = await live(async () => {}).finally(() => run('SCRIPT KILL'));
  await ended;
  await run('CONFIG SET busy-reply-threshold 5000');
  expect(report.problems).toMatchObject([{ kind: 'busy-script', nextStep: expect.stringContaining('SCRIPT KILL') }]);
});

test('diagnoses the disk as the bottleneck while an fsync hangs', async () => {
  const disk = new HangingDisk();
  const options = { appendonly: 'yes', appendfsync: 'always' };
  const stalled = await servers.start({ ...disk.start, options, skeinOptions: { workers: 1, shards: 1 } });
  const [writer, other] = [await stalled.connect(), await stalled.connect()];
  disk.hang('sync');
  const reply = writer.must('SET', 'k', 'v');
  const waiting = async () => /disk_wait_always:.*current_ms=\d{3}/.test(String(await other.must('INFO')));
  const reason = await untilLimit('disk', () => waitUntil('the write waits', waiting), access(stalled.port));
  expect(reason).toContain('disk_wait_always');
  disk.resume();
  await reply;
});

test.each([
  ['one key', () => 'INCR counter', 1],
  ['one hash tag', (n: number) => `INCR {tag}${n}`, 0],
])('reports the command count, the hottest shard and the key share of a load on %s', async (_, line, keyShare) => {
  const busyTime = async () => /worker0_busy_usec:\d+/.exec(String(await run('INFO load')))?.[0];
  const { before, after } = await withServer(access(), (link) =>
    watch(link, 0, async () => {
      await repeat(2000, line);
      const earlier = await busyTime();
      await waitUntil('the worker reports its load', async () => (await busyTime()) !== earlier);
    }),
  );
  const seen = evidenceBetween(before, after)!;
  expect(seen).toMatchObject({ commands: 2000, changes: 2000, shards: 2, hottestShare: 1, maxWorkers: 1 });
  expect(seen.keys![0].net).toBeCloseTo(keyShare);
  expect(Math.min(seen.busiestWorker, seen.serverCores, seen.hottestBusy)).toBeGreaterThan(0);
});

test("reads an operator's session for the interval only, and keeps the session and its results", async () => {
  await run('HOTKEYS START METRICS 1 NET');
  await repeat(100, () => 'INCR earlier');
  expect(keysLine(await live(() => run('INCR now')))).toContain('"now" had 100 %');
  expect(await run('HOTKEYS STOP')).toBe('OK');
  const results = await run('HOTKEYS GET');
  expect(String(results)).toContain('earlier');
  const report = await live(() => run('INCR now'));
  expect([keysLine(report), ...report.notes]).toEqual(['Keys: not tracked.', expect.stringContaining('HOTKEYS RESET')]);
  expect(await run('HOTKEYS GET')).toEqual(results);
});

test('does not stop a HOTKEYS session that an operator starts during the measurement', async () => {
  await live(async () => {
    await waitUntil('time has passed', async () => /duration-ms,\d\d/.test(String(await run('HOTKEYS GET'))));
    await run('HOTKEYS STOP');
    await run('HOTKEYS START METRICS 1 CPU');
  });
  expect(await run('HOTKEYS STOP')).toBe('OK');
});

test.each(['+info', '+info +hotkeys|get +hotkeys|start'])('says what a user with %s cannot see', async (rights) => {
  await run(`ACL SETUSER watcher reset on >secret ${rights}`);
  const { notes } = await live(async () => {}, access(server.port, 'watcher:secret@'));
  expect(notes).toEqual([expect.stringMatching(/^Keys were not tracked.*NOPERM/)]);
  expect(await run('HOTKEYS GET')).toBeNull();
});

test('gives no verdict without INFO, or across CONFIG RESETSTAT', async () => {
  await run('ACL SETUSER watcher reset on >secret');
  await expect(live(async () => {}, access(server.port, 'watcher:secret@'))).rejects.toThrow('INFO failed: NOPERM');
  await expect(live(() => run('CONFIG RESETSTAT'))).rejects.toThrow('were reset');
});
