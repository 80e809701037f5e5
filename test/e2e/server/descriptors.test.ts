/** Starts the server and the tools from a shell, with the redirections and pipes that people use. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { RespClient } from '../../support/resp-client.ts';
import { SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { freePort } from '../../support/server-process.ts';
import { FILES, tlsClient } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** test/support/node-versions.ts sets the server under test to a Skein on another version of Node.js. */
const { program, args } = serverUnderTest().kind === 'skein' ? serverUnderTest() : SKEIN;
const SERVER = 'exec "$@"';
const SMALL = '--port $PORT --workers 1 --shards 1 --appendonly no --save "" --pidfile pid';

describe.runIf(process.platform === 'linux')('file descriptors', () => {
  let directory: string;
  let port: number;
  const children: ChildProcess[] = [];

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'skein-descriptors-'));
    port = await freePort();
    writeFileSync(join(directory, 'redis.conf'), 'requirepass secret\n');
    writeFileSync(join(directory, 'password'), 'secret\n');
    writeFileSync(join(directory, 'empty.conf'), '');
  });
  afterEach(async () => {
    for (const child of children.splice(0)) child.kill('SIGKILL');
    const pidFile = join(directory, 'daemon');
    if (existsSync(pidFile)) process.kill(Number(readFileSync(pidFile, 'utf8')), 'SIGKILL');
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });

  /** Runs `script` in bash, where "$@" is the command `skein`. Nothing reads its output until the test does. */
  function shell(script: string) {
    const env = { ...process.env, PORT: String(port), GLIBC_TUNABLES: undefined, SKEIN_HUGE_PAGES: 'no' };
    const child = spawn('bash', ['-c', script, 'bash', program, ...args], { cwd: directory, env });
    children.push(child);
    return child;
  }

  async function connect(): Promise<RespClient> {
    let client: RespClient | null = null;
    await waitUntil('the server', async () => (client = await RespClient.connect(port, 2).catch(() => null)) !== null);
    await waitUntil('its data', async () => !String(await client!.call('PING')).includes('LOADING'));
    return client!;
  }

  describe.each(['', '--daemonize yes --pidfile daemon'])('settings %s', (more) => {
    test.each([
      ['a file', '/dev/fd/12', '12<redis.conf'],
      ['a pipe', '/dev/fd/3', '3< <(cat redis.conf)'],
      ['process substitution', '<(cat redis.conf)', ''],
      ['an included pipe', '<(echo include /dev/fd/7)', '7< <(cat redis.conf)'],
      ['a password file', 'empty.conf --requirepass-file /dev/fd/4', '4< <(cat password)'],
      ['-', '-', '< <(cat redis.conf)'],
      ['/dev/stdin', '/dev/stdin', '< <(cat redis.conf)'],
    ])('are read from %s', async (_, source, redirection) => {
      shell(`${SERVER} ${source} ${SMALL} ${more} --logfile /dev/fd/9 9>>log ${redirection}`);
      const client = await connect();
      expect(await client.call('AUTH', 'secret')).toBe('OK');
      await waitUntil('the log', () => readFileSync(join(directory, 'log'), 'utf8').includes('Ready to accept'));
      client.close();
    });
  });

  test('users, a certificate and its key are read from pipes', async () => {
    const tlsPort = await freePort();
    const tls = `--tls-port ${tlsPort} --tls-cert-file <(cat ${FILES.server.cert}) --tls-key-file /dev/fd/5`;
    const users = `--aclfile <(echo 'user ann on >secret +@all') --tls-ca-cert-file <(cat ${FILES.authority.cert})`;
    shell(`${SERVER} ${SMALL} ${tls} ${users} 5< <(cat ${FILES.server.key})`);
    (await connect()).close();
    const client = await tlsClient(tlsPort);
    expect(await client.call('AUTH', 'ann', 'secret')).toBe('OK');
    client.close();
  });

  test.each(['/dev/fd/12', '--include /dev/fd/5', '--logfile /dev/fd/11', '--requirepass-file /proc/self/fd/4'])(
    'a descriptor that is not open is refused: %s',
    async (words) => {
      const child = shell(`${SERVER} ${words} ${SMALL}`);
      const [errors, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
      expect([code, errors]).toEqual([1, expect.stringContaining('has not inherited')]);
    },
  );

  test('the server keeps serving while the reader of its log pauses, and exits only after the last line', async () => {
    const child = shell(`${SERVER} ${SMALL} > >(exec cat)`);
    const client = await connect();
    const script = `for i = 1, 3000 do redis.log(3, 'line ' .. i .. ' ' .. string.rep('x', 300) .. '.') end`;
    await client.must('EVAL', script, 0);
    const other = await connect();
    other.send('SHUTDOWN\r\n');
    await waitUntil('the end of the shutdown', () => !existsSync(join(directory, 'pid')));
    const log = await text(child.stdout);
    const numbers = Array.from(log.matchAll(/ # line (\d+) x+\.$/gm), ([, number]) => Number(number));
    expect(numbers).toEqual(Array.from({ length: 3000 }, (_, i) => i + 1));
    expect(log).toMatch(/bye bye\.\.\.\n$/);
    client.close();
    other.close();
  });

  test('the log says how many lines did not fit into its queue', async () => {
    const child = shell(`${SERVER} ${SMALL} --log-format json`);
    const client = await connect();
    // JSON needs six bytes for each of these characters.
    await client.must('EVAL', `for i = 1, 4000 do redis.log(3, 'numbered ' .. string.rep('\\1', 1000)) end`, 0);
    // The thread that writes the log also answers this, after the lines.
    await client.must('CONFIG', 'SET', 'availability-zone', 'other');
    let [kept, lost] = [0, 0];
    for await (const line of createInterface(child.stdout)) {
      const { message } = JSON.parse(line);
      if (message.startsWith('numbered ')) kept++;
      lost = Number(/^(\d+) log lines were lost: .* 16 MiB$/.exec(message)?.[1] ?? 0);
      if (lost > 0) break;
    }
    expect([kept + lost, lost > 0]).toEqual([4000, true]);
    client.close();
  });

  test('a tool writes all its output to a slow reader, and fails if the output is lost', async () => {
    const files = Array.from({ length: 3000 }, () => 'empty.conf').join(' ');
    const outputs = await Promise.all(
      ['> direct; cat direct', '| (sleep 1; cat)'].map((end) => text(shell(`"$@" check ${files} ${end}`).stdout)),
    );
    expect(outputs[0].length).toBeGreaterThan(2 ** 16);
    expect(outputs[1]).toBe(outputs[0]);
    const child = shell('"$@" health --help > /dev/full');
    const [errors, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')]);
    expect([code, errors]).toEqual([1, expect.stringContaining('Cannot write to standard output: ENOSPC')]);
  });
});
