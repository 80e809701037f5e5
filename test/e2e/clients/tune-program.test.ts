/** `skein tune` as an operator runs it, without any program on the PATH. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

let directory: string;
let child: ChildProcess;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'skein-test-'));
  writeFileSync(join(directory, 'dump.rdb'), 'mine');
});
afterEach(() => {
  child.kill('SIGKILL');
  rmSync(directory, { recursive: true });
});

async function tune(line: string): Promise<{ status: number; text: string }> {
  child = spawn(SKEIN.program, [...SKEIN.args, 'tune', '--dir', '.', ...line.split(' ')], {
    cwd: directory,
    // `npm start -- tune` sets SKEIN_PARENT. The trial servers must not mistake that process for their own parent.
    env: { PATH: '', SKEIN_PARENT: String(process.pid) },
  });
  let text = '';
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk) => (text += chunk));
  const [status] = await once(child, 'close');
  return { status, text };
}

function expectUntouched(): void {
  expect(readdirSync(directory)).toEqual(['dump.rdb']);
  expect(readFileSync(join(directory, 'dump.rdb'), 'utf8')).toBe('mine');
}

test('measures a saved workload, and a server starts with the suggested config', async () => {
  expect(await tune('--mix lpush=3,rpop --keys 50 --clients 9 --fsync always --save load.json')).toMatchObject({
    status: 0,
  });
  const { status, text } = await tune(
    '--workload load.json --clients 3 --workers 2,1 --shards 2 --seconds 1 --rounds 3',
  );
  expect(status, text).toBe(0);
  expect(text).toMatch(/LPUSH 75 %, RPOP 25 %.* 3 clients.*a sync takes/s);
  expect(text.match(/^ +[12] +2 +slot +auto +always +[\d,.]+\*?( +\d+\.\d\d){3} /gm)?.length).toBeGreaterThanOrEqual(2);
  expect(text).toContain('Skipped for lack of time');
  expect(text).toMatch(
    /The (limit|server) is .*Cores: \d\.\d used by the server.*Shard latches: 1\.0 commands per acquisition/s,
  );
  rmSync(join(directory, 'load.json'));
  expectUntouched();
  const config = text.split('For the configuration file\n')[1];
  expect(config).toMatch(/^ +workers [12]$/m);
  await (await ServerProcess.start({ command: SKEIN, config })).remove();
});

test.runIf(process.platform === 'linux').each([
  ['SIGINT', 130],
  ['SIGTERM', 143],
] as const)('%s leaves no server and no file', async (signal, status) => {
  const ended = tune('--workers 1,2 --shards 1 --keys 50 --clients 1 --seconds 3000');
  let servers: string[] = [];
  await waitUntil('two servers run', () => {
    servers = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'latin1').match(/\d+/g) ?? [];
    return servers.length === 2;
  });
  child.kill(signal);
  expect(await ended).toEqual({ status, text: expect.stringContaining('interrupted') });
  for (const pid of servers) expect(() => process.kill(Number(pid), 0)).toThrow('ESRCH');
  expectUntouched();
});

test.each([
  ['--save dump.rdb', 2, 'does not replace a file'],
  ['--workload dump.rdb', 2, 'not valid JSON'],
  ['--dir missing', 2, 'Cannot create a directory in missing'],
  ['--record ./no.sock', 1, 'cannot record ./no.sock: No such file'],
  ['--live ./no.sock', 2, '--live takes an address or --dir, not both'],
  ['--machine', 0, 'cores'],
])('%s exits with %i', async (line, status, text) => {
  expect(await tune(line)).toEqual({ status, text: expect.stringContaining(text) });
  expectUntouched();
});
