/** Causes real stalls, and checks the cause under which INFO counts them. */
import { afterEach, test } from 'vitest';
import type { StallCause } from '../../../src/engine/stats/stalls.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';
import { HangingDisk } from './hanging-disk.ts';

const STALL_MS = 400;
const skeinOptions = { workers: 1, shards: 1 };
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Repeats `stall`, because on an overloaded machine a stall can rightly be attributed to CPU contention. */
function untilCounted(client: RespClient, cause: StallCause, stall: () => Promise<unknown>): Promise<void> {
  const count = async () => new RegExp(`stalls_${cause}:.*`).exec(String(await client.must('INFO', 'load')))![0];
  let before: string | undefined;
  return waitUntil(`a stall with the cause ${cause}`, async () => {
    before ??= await count();
    await stall();
    return (await count()) !== before;
  });
}

test('attributes a stall to a command', async () => {
  const options = { 'enable-debug-command': 'yes' };
  const client = await (await servers.start({ command: SKEIN, options, skeinOptions })).connect();
  await untilCounted(client, 'command', () => client.must('DEBUG', 'SLEEP', STALL_MS / 1000));
});

test('attributes a stall to a snapshot that has reached its memory limit', async () => {
  const options = { 'snapshot-memory': '1mb', 'rdb-key-save-delay': 1000 * STALL_MS };
  const server = await servers.start({ command: SKEIN, options, skeinOptions });
  const [client, other] = [await server.connect(), await server.connect()];
  const overwrite = () => other.pipeline([1, 2, 3, 4].map((key) => ['SET', key, 'v'.repeat(2 ** 20)]));
  await overwrite();
  await untilCounted(client, 'snapshot', async () => {
    let isSaved = false;
    const saved = client.must('SAVE').finally(() => (isSaved = true));
    while (!isSaved) await overwrite();
    await saved;
  });
});

test('attributes a stall to the disk', async () => {
  const disk = new HangingDisk();
  const client = await (await servers.start({ ...disk.start, options: { appendonly: 'yes' }, skeinOptions })).connect();
  await untilCounted(client, 'disk', () => {
    disk.hang('write');
    return Promise.all([client.must('SET', 'key', 'value'), pauseFor(STALL_MS).then(() => disk.resume())]);
  });
});

test.runIf(process.platform === 'linux')('attributes a stall to a suspended process', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions });
  await untilCounted(await server.connect(), 'suspended', async () => {
    process.kill(server.pid, 'SIGSTOP');
    await pauseFor(STALL_MS);
    process.kill(server.pid, 'SIGCONT');
  });
});
