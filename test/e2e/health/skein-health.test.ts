/** Tests `skein health` as it is used by liveness and readiness probes. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { FILES, tlsOptions } from '../../support/tls-server.ts';

const MAIN = join(import.meta.dirname, '../../../src/main.ts');
const servers = new ServerGroup();
const directory = mkdtempSync(join(tmpdir(), 'skein-health-'));
const [socket, passwordFile] = [join(directory, 'socket'), join(directory, 'password')];
let server: ServerProcess;
let tlsPort: number;

beforeAll(async () => {
  const tls = await tlsOptions();
  tlsPort = tls['tls-port'];
  writeFileSync(passwordFile, 'secret\n');
  const options = { ...tls, unixsocket: socket, requirepass: 'secret' };
  server = await servers.start({ command: SKEIN, options, skeinOptions: { workers: 1, shards: 1 } });
});
afterAll(async () => {
  await servers.removeAll();
  rmSync(directory, { recursive: true });
});

/**
 * Runs `skein health`, and returns its exit status and output. The default timeout is long, for loaded machines; a
 * --timeout in `args` overrides it.
 */
async function health(args: (string | number)[], password = ''): Promise<string> {
  const words = [MAIN, 'health', '--timeout', '60', ...args.map(String)];
  const { code, stdout, stderr } = await run(process.execPath, words, '', { REDISCLI_AUTH: password });
  return `${code} ${stdout}${stderr}`;
}

test('authenticates with a password from a file or the environment, over TLS or a Unix socket', async () => {
  const tls = ['--cacert', FILES.authority.cert, '--cert', FILES.client.cert, '--key', FILES.client.key];
  expect(await health(['-p', tlsPort, '--tls', ...tls, '--password-file', passwordFile])).toBe('0 ok\n');
  expect(await health(['-s', socket], 'secret')).toBe('0 ok\n');
  expect(await health(['-p', server.port], 'wrong')).toMatch(/^1 refused: WRONGPASS/);
});

test('prints the reason why a live server is not ready', async () => {
  const client = await server.connect();
  await client.must('AUTH', 'secret');
  await client.must('REPLICAOF', '127.0.0.1', await freePort());
  expect(await health(['-p', server.port], 'secret')).toMatch(/^1 replica-not-synced: This replica .*\.\n$/);
  expect(await health(['-p', server.port, '--live'])).toBe('0 ok\n');
  await client.must('REPLICAOF', 'NO', 'ONE');
});

test('fails if nothing listens, or nothing answers', async () => {
  expect(await health(['-p', await freePort(), '--live'])).toMatch(/^1 no-answer: .*Connection refused/);
  const port = await freePort();
  const silent = net.createServer((client) => client.on('error', () => {}).resume()).listen(port, '127.0.0.1');
  onTestFinished(() => void silent.close());
  await once(silent, 'listening');
  expect(await health(['-p', port, '--live', '--timeout', 0.2])).toMatch(/^1 no-answer: .* 200 ms/);
});
