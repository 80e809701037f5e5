/** FAILOVER transfers the master role without losing a write. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { FakeReplica } from './fake-replica.ts';

/** Starts a proxy for a local port. It closes its connection in place of the first chunk with `lostText`. */
async function startLossyProxy(targetPort: () => number, lostText: string): Promise<number> {
  let isLost = false;
  const proxy = createServer((near) => {
    const far = connect(targetPort(), '127.0.0.1');
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.on('error', () => to.destroy()).on('close', () => to.destroy());
      from.on('data', (chunk) => {
        if (isLost || !chunk.includes(lostText)) return void to.write(chunk);
        isLost = true;
        from.destroy();
      });
    }
  });
  onTestFinished(() => {
    proxy.close();
    expect(isLost).toBe(true);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return (proxy.address() as AddressInfo).port;
}

describeWith(['redis-server'], 'FAILOVER', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  const start = (command: ServerCommand, options: Options = {}): Promise<ServerProcess> => {
    const own: Options = command === STOCK ? { 'repl-diskless-sync-delay': '0' } : {};
    return servers.start({ command, options: { ...own, ...options }, skeinOptions: { workers: 2 } });
  };
  const field = async (client: RespClient, name: string): Promise<string | undefined> =>
    new RegExp(`^${name}:(.*)\r$`, 'm').exec(String(await client.call('INFO')))?.[1];

  /** Increments a counter until the server rejects the write. Returns the number of acknowledged increments. */
  async function addUntilRefused(client: RespClient): Promise<number> {
    for (let sum = 0; ; sum++) {
      const reply = (await client.callRaw(['INCR', 'counter'])).toString();
      if (reply.startsWith('-')) {
        expect(reply).toMatch(/^-READONLY/);
        return sum;
      }
    }
  }

  test.each([
    ['Skein', 'Skein', SKEIN, SKEIN],
    ['Skein', 'Redis', SKEIN, STOCK],
    ['Redis', 'Skein', STOCK, SKEIN],
  ])('from %s to %s and back loses no acknowledged write', async (_from, _to, first, second) => {
    const master = await start(first);
    const replica = await start(second, { replicaof: ['127.0.0.1', String(master.port)] });
    const [a, b] = [await master.connect(), await replica.connect()];
    await waitUntil('the replica is online', async () => (await field(a, 'slave0'))?.includes('state=online') === true);
    let acknowledged = 0;
    for (const [from, to, next] of [
      [a, b, replica],
      [b, a, master],
    ] as const) {
      const writers = [];
      for (let i = 0; i < 4; i++) writers.push(addUntilRefused(await (next === replica ? master : replica).connect()));
      await waitUntil('writes', async () => Number(await from.call('GET', 'counter')) > acknowledged + 100);
      await from.must('FAILOVER', 'TO', '127.0.0.1', next.port, 'TIMEOUT', 10_000);
      for (const sum of await Promise.all(writers)) acknowledged += sum;
      await waitUntil('the roles have changed', async () => (await field(to, 'role')) === 'master');
      expect(await to.call('GET', 'counter')).toBe(String(acknowledged));
      await waitUntil('the link is up', async () => (await field(from, 'master_link_status')) === 'up');
      expect(await field(from, 'master_failover_state')).toBe('no-failover');
      expect(await field(to, 'sync_full')).toBe(next === replica ? '0' : '1');
    }
  });

  test.each([
    ['the request', 'Skein', 'FAILOVER', SKEIN],
    ['the reply', 'Skein', '+CONTINUE', SKEIN],
    ['the reply', 'Redis', '+CONTINUE', STOCK],
  ])('leaves one master if %s of the promotion of %s is lost', async (_what, _name, lostText, command) => {
    const master = await start(SKEIN);
    const port = await startLossyProxy((): number => replica.port, lostText);
    const replicaof = ['127.0.0.1', String(master.port)];
    const replica = await start(command, { replicaof, 'replica-announce-port': String(port) });
    const [a, b] = [await master.connect(), await replica.connect()];
    await waitUntil('the replica is online', async () => (await field(a, 'slave0'))?.includes('state=online') === true);
    await a.must('SET', 'counter', 0);
    const written = addUntilRefused(await master.connect());
    await a.must('FAILOVER');
    await waitUntil('it has ended', async () => (await field(a, 'master_failover_state')) === 'no-failover');
    expect([await field(a, 'role'), await field(b, 'role')]).toEqual(['slave', 'master']);
    expect(String(await written)).toBe(await b.call('GET', 'counter'));
  });

  test('keeps its data and the pause if the target restarts without data before a retry', async () => {
    const [master, empty] = [await start(SKEIN), await start(SKEIN, { 'repl-diskless-sync-delay': '0' })];
    let connections = 0;
    const port = await startLossyProxy((): number => (connections++ === 0 ? replica : empty).port, '+CONTINUE');
    const replicaof = ['127.0.0.1', String(master.port)];
    const replica = await start(SKEIN, { replicaof, 'replica-announce-port': String(port) });
    const a = await master.connect();
    await waitUntil('the replica is online', async () => (await field(a, 'slave0'))?.includes('state=online') === true);
    await a.must('SET', 'key', 'kept');
    await a.must('FAILOVER');
    await waitUntil('a second retry', async () => connections > 2 || (await a.call('GET', 'key')) === null);
    expect(await field(a, 'master_failover_state')).toBe('failover-in-progress');
    await a.must('FAILOVER', 'ABORT');
    expect([await field(a, 'role'), await a.call('GET', 'key')]).toEqual(['master', 'kept']);
  });

  test('waits until a Skein replica has the whole stream, so that the old master needs no full sync', async () => {
    const master = await start(SKEIN, { 'repl-diskless-sync-delay': '0', 'repl-ping-replica-period': '3600' });
    const admin = await master.connect();
    const replica = new FakeReplica(master.port, 'capa', 'skein');
    onTestFinished(() => void replica.socket.destroy());
    replica.send('REPLCONF', 'ACK', (await replica.takeSnapshot()).offset);
    await waitUntil('it is online', async () => (await field(admin, 'slave0'))?.includes('state=online') === true);
    await admin.must('FAILOVER', 'TIMEOUT', 200);
    expect(await replica.takeCommands(1)).toEqual(['REPLCONF GETACK *']);
    await waitUntil('it has ended', () => master.log().includes('FAILOVER has failed'));
    expect(master.log()).toContain('no replica caught up before the timeout');

    replica.send('REPLCONF', 'ACK', (await field(admin, 'master_repl_offset'))!);
    await admin.must('FAILOVER');
    await waitUntil('the handover', () => master.log().includes('is synced, failing over'));
  });

  test('with an unresponsive replica, writes resume after the timeout or after ABORT', async () => {
    const master = await start(SKEIN);
    const replica = await start(STOCK, { replicaof: ['127.0.0.1', String(master.port)] });
    const [admin, writer] = [await master.connect(), await master.connect()];
    await waitUntil('it is online', async () => (await field(admin, 'slave0'))?.includes('state=online') === true);
    replica.signal('SIGSTOP');
    await writer.must('SET', 'a', '1');
    for (const ends of ['timeout', 'abort']) {
      await admin.must('FAILOVER', ...(ends === 'timeout' ? ['TIMEOUT', 200] : []));
      expect((await admin.callRaw(['FAILOVER'])).toString()).toBe('-ERR FAILOVER already in progress.\r\n');
      expect(await field(admin, 'master_failover_state')).toBe('waiting-for-sync');
      const written = writer.must('SET', 'a', '2');
      if (ends === 'abort') await admin.must('FAILOVER', 'ABORT');
      await written;
      await waitUntil('it has ended', async () => (await field(admin, 'master_failover_state')) === 'no-failover');
    }
    expect(await field(admin, 'role')).toBe('master');
  });
});
