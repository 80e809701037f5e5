/** Disk errors in the last step of a rewrite and of a full sync, when the new files have already replaced the old. */
import { afterEach, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { eventually, untilShown } from '../replication/info-waits.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const THROW = "throw Object.assign(new Error('no space'), { syscall: 'open', code: 'ENOSPC', errno: -28 });";

test('a replica with an `always` rule continues although it could not open the files of a full sync', async () => {
  const text = 'const name = incrementFileName(';
  const plant = {
    file: 'src/server/persistence/new-data-set.ts',
    text,
    replacement: `if (this.order.hidden) ${THROW} ${text}`,
  };
  const master = await servers.start({ command: SKEIN, options: { 'repl-diskless-sync-delay': 0 } });
  const replica = await servers.start({ ...planted([plant]), options: { appendonly: 'yes' } });
  const [writer, reader] = [await master.connect(), await replica.connect()];
  await reader.must('CONFIG', 'SET', 'durability-rule', 'job:* always');
  await reader.must('REPLICAOF', '127.0.0.1', master.port);
  await untilShown(reader, /master_link_status:up/);
  await writer.must('SET', 'job:1', 'new');
  await eventually('the write', async () => (await reader.call('GET', 'job:1')) === 'new');
  await untilShown(reader, /aof_enabled:1/);
});

test('the size of the AOF excludes the old files after the last sync of a rewrite has failed', async () => {
  const text = 'await this.sync([], this.directories);\n    for (let shard';
  const plant = { file: 'src/server/persistence/journal-rewrite.ts', text, replacement: `${THROW} ${text}` };
  const client = await (await servers.start({ ...planted([plant]), options: { appendonly: 'yes' } })).connect();
  await client.pipeline([['SET', 'k', 'x'.repeat(1e6)], ['DEL', 'k'], ['BGREWRITEAOF']]);
  await untilShown(client, /aof_last_bgrewrite_status:err/);
  expect(Number(/aof_current_size:(\d+)/.exec(String(await client.must('INFO')))![1])).toBeLessThan(1e6);
});
