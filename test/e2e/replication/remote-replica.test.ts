/** Runs the commands of docs/guide/replication.md for a replica in another region, and checks what they promise. */
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { Guide } from '../backup/guide.ts';
import { filledServer, transactionsIn, Writer } from '../backup/known-data.ts';
import { DistantLink } from './distant-link.ts';

const DELAY_MS = 100;
const { follow } = new Guide('replication.md');

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

describeWith(['redis-cli'], 'docs/guide/replication.md', () => {
  test('a remote replica resyncs partially, and keeps the writes that WAIT confirmed when promoted', async () => {
    const master = await filledServer(servers);
    const far = await servers.start({ command: SKEIN, options: { appendonly: 'yes', workers: 2 } });
    const link = new DistantLink();
    onTestFinished(() => link.close());
    const writer = new Writer(await master.connect());
    const catchUp = async (): Promise<void> => {
      const written = await writer.progress();
      await waitUntil('the replica has caught up', async () => (await transactionsIn(far)) >= written, 30_000, 20);
    };
    await follow('A replica in another region', { PORT: await link.open(master.port, DELAY_MS), FAR_PORT: far.port });
    await catchUp();
    link.cut();
    await catchUp();
    expect(await (await master.connect()).must('INFO', 'stats')).toMatch(/sync_full:1\r\nsync_partial_ok:1\r/);

    const confirmed = writer.acknowledged;
    const begunMs = Date.now();
    const isConfirmed = async () => (await follow('Wait for the replica', { PORT: master.port })) === 'OK\n1\n';
    await waitUntil('WAIT has confirmed the write', isConfirmed, 30_000);
    link.isSilent = true;
    expect(Date.now() - begunMs).toBeGreaterThanOrEqual(2 * DELAY_MS);
    // The master does not wait for the replica, so these writes are lost when it is killed.
    const acknowledged = await writer.progress();
    await master.kill();
    await follow('Promote the replica', { FAR_PORT: far.port });
    const kept = await transactionsIn(far);
    expect(kept).toBeGreaterThanOrEqual(confirmed);
    expect(kept).toBeLessThan(acknowledged);
    expect(await (await far.connect()).must('SET', 'order:17', 'sent', 'GET')).toBe('paid');
  });
});
