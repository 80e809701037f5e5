import { Worker } from 'node:worker_threads';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CLIENT_FLAG, ClientRecords, createClientRecords } from '../../../../src/engine/stats/client-records.ts';

function opening(id: number, nowMs = 1000) {
  return { id, addr: `10.0.0.1:${id}`, laddr: '10.0.0.2:6379', fd: 7, nowMs };
}

describe('client records', () => {
  it('shows a connection of one worker to every other one', () => {
    const memory = createClientRecords(2, 4);
    const own = new ClientRecords(memory, 1);
    const other = new ClientRecords(memory, 0);
    const record = own.open({ ...opening(42), isUnixSocket: true });
    own.describe(record, { name: 'zoe', libName: 'lib', libVersion: '1.2' });
    own.touch(record, 5000, 17, 3);
    const sizes = { queryBytes: 100_000, queryFreeBytes: 6, argumentBytes: 5, outputBytes: 20 };
    own.buffers(record, sizes);
    own.countRead(record, 30);
    own.countSent(record, 40);
    own.countCommands(record, 2);
    own.setResp(record, 3);
    own.setFlag(record, CLIENT_FLAG.noEvict, true);
    expect(other.list()).toEqual([
      {
        record,
        id: 42,
        addr: '10.0.0.1:42',
        laddr: '10.0.0.2:6379',
        name: 'zoe',
        libName: 'lib',
        libVersion: '1.2',
        user: 'default',
        userNumber: 0,
        fd: 7,
        createdMs: 1000,
        lastMs: 5000,
        flags: CLIENT_FLAG.unixSocket | CLIENT_FLAG.noEvict,
        db: 3,
        resp: 3,
        commandId: 17,
        readBytes: 30,
        sentBytes: 40,
        commands: 2,
        channels: 0,
        patterns: 0,
        shardChannels: 0,
        redirect: -1,
        queued: -1,
        queuedBytes: 0,
        watched: 0,
        watchBroken: false,
        ...sizes,
        totalBytes: 1088 + 100_031,
      },
    ]);
    expect(other.totalBytes()).toBe(1088 + 100_031);
    expect(other.workerOf(record)).toBe(1);
    own.setFlag(record, CLIENT_FLAG.noEvict, false);
    expect(other.read(record)?.flags).toBe(CLIENT_FLAG.unixSocket);
    own.close(record);
    expect(other.list()).toEqual([]);
    expect(other.totalBytes()).toBe(0);
    expect(other.read(record)).toBeNull();
    expect(() => own.close(record)).toThrow('not open');
  });

  it('summarizes the connections that are open and not being killed', () => {
    const records = new ClientRecords(createClientRecords(1, 8), 0);
    const [closed, killed, replica, subscriber, blocked] = [1, 2, 3, 4, 5].map((id) => records.open(opening(id)));
    for (const record of [closed, killed, subscriber]) records.setFlag(record, CLIENT_FLAG.subscriber, true);
    records.setFlag(replica, CLIENT_FLAG.replica, true);
    records.setFlag(blocked, CLIENT_FLAG.waiting, true);
    records.buffers(replica, { queryBytes: 1, queryFreeBytes: 0, argumentBytes: 0, outputBytes: 20 });
    records.buffers(blocked, { queryBytes: 10, queryFreeBytes: 0, argumentBytes: 0, outputBytes: 2 });
    records.close(closed);
    records.kill(killed, 2);
    expect(records.summary(1000)).toEqual({
      connected: 2,
      blocked: 1,
      subscribers: 1,
      monitors: 0,
      watching: 0,
      maxQueryBytes: 10,
      maxOutputBytes: 20,
      oldestMultiMs: 0,
      maxBlockedQueryBytes: 0,
    });
  });

  it('reports the input behind a blocked command, but not behind a brief block or a pause', () => {
    const records = new ClientRecords(createClientRecords(1, 8), 0);
    const record = records.open(opening(1));
    const bytesAt = (nowMs: number) => records.summary(nowMs).maxBlockedQueryBytes;
    records.buffers(record, { queryBytes: 50, queryFreeBytes: 0, argumentBytes: 9, outputBytes: 0 });
    records.touch(record, 2000, 17, 0);
    records.setFlag(record, CLIENT_FLAG.waiting, true);
    expect(bytesAt(9000)).toBe(0);
    records.setFlag(record, CLIENT_FLAG.inputBlocked, true);
    expect([bytesAt(2099), bytesAt(2100)]).toEqual([0, 50]);
  });

  it('reports the age of the oldest open transaction', () => {
    const records = new ClientRecords(createClientRecords(1, 8), 0);
    const [older, newer] = [1, 2].map((id) => records.open(opening(id)));
    const age = () => records.summary(9000).oldestMultiMs;
    records.beginMulti(older, 2000);
    records.beginMulti(newer, 6000);
    records.setQueued(older, 1, 100);
    expect(age()).toBe(7000);
    records.setQueued(older, -1, 0);
    expect(age()).toBe(3000);
    records.close(newer);
    expect(records.open(opening(3))).toBe(newer);
    expect(age()).toBe(0);
    records.setFlag(older, CLIENT_FLAG.master, true);
    records.beginMulti(older, 2000);
    expect(age()).toBe(0);
  });

  it('marks the largest connections for eviction until the rest fit', () => {
    const memory = createClientRecords(2, 8);
    const workers = [new ClientRecords(memory, 0), new ClientRecords(memory, 1)];
    const records = [1, 2, 3, 4, 5].map((id) => {
      const own = workers[id % 2];
      const record = own.open(opening(id));
      own.buffers(record, { queryBytes: id * 100_000, queryFreeBytes: 0, argumentBytes: 0, outputBytes: 0 });
      return record;
    });
    workers[1].setFlag(records[4], CLIENT_FLAG.noEvict, true);
    expect(workers[0].evictLargest(2_000_000)).toEqual([]);
    expect(workers[0].evictLargest(900_000).map(({ id }) => id)).toEqual([4, 3]);
    // The marked connections are about to be closed, so they no longer count.
    expect(workers[1].evictLargest(900_000)).toEqual([]);
    expect(workers[1].list().map(({ id }) => id)).toEqual([1, 2, 5]);
    expect(workers[1].evictLargest(0).map(({ id }) => id)).toEqual([2, 1]);
  });

  it('are allocated from one pool for all workers, and move to the worker that takes over the connection', () => {
    const memory = createClientRecords(2, 3);
    const [first, second] = [new ClientRecords(memory, 0), new ClientRecords(memory, 1)];
    expect([first, first, second, second].map((records, i) => records.open(opening(i + 1)))).toEqual([0, 1, 2, -1]);
    expect(first.pin(0)).toBe(0);
    second.takeOver(0, 77);
    expect([first.workerOf(0), first.isPinned(0), first.read(0)?.fd]).toEqual([1, true, 77]);
    expect([first.count(), first.countOf(0), first.countOf(1)]).toEqual([3, 1, 2]);
    second.close(0);
    expect([first.open(opening(5)), first.isPinned(0), first.dynamicBytes()]).toEqual([0, false, 0]);
  });

  it('a kill hits its target connection, not a later one that reuses the record', () => {
    const records = new ClientRecords(createClientRecords(1, 1), 0);
    const record = records.open(opening(2 ** 32 + 5));
    expect(records.killWanted(record)).toBe(false);
    records.kill(record, 2 ** 32 + 5);
    expect(records.killWanted(record)).toBe(true);
    records.close(record);
    records.open(opening(2 ** 32 + 6));
    expect(records.killWanted(record)).toBe(false);
    records.kill(record, 2 ** 32 + 5);
    expect(records.killWanted(record)).toBe(false);
  });

  it('only the worker that owns the connection sees a pending kill', () => {
    const memory = createClientRecords(2, 2);
    const [one, other] = [new ClientRecords(memory, 0), new ClientRecords(memory, 1)];
    const record = other.open(opening(7));
    expect(other.takeKillWanted()).toBe(false);
    one.kill(record, 7);
    expect(one.takeKillWanted()).toBe(false);
    expect(other.takeKillWanted()).toBe(true);
    expect(other.killWanted(record)).toBe(true);
    expect(other.takeKillWanted()).toBe(false);
  });

  it('assigns client ids beyond 32 bits across workers, and can kill each of them', () => {
    const memory = createClientRecords(2, 2);
    const [one, other] = [new ClientRecords(memory, 0), new ClientRecords(memory, 1)];
    expect([one.nextId(), other.nextId()]).toEqual([1, 2]);
    new BigInt64Array(memory.head).set([2n ** 31n - 1n], memory.head.byteLength / 8 - 4);
    expect([one.nextId(), other.nextId()]).toEqual([2 ** 31, 2 ** 31 + 1]);
    new BigInt64Array(memory.head).set([2n ** 32n - 2n], memory.head.byteLength / 8 - 4);
    for (let i = 0; i < 3; i++) {
      const id = one.nextId();
      const record = one.open(opening(id));
      expect(one.killWanted(record)).toBe(false);
      one.kill(record, id);
      expect(one.killWanted(record)).toBe(true);
      one.close(record);
    }
  });

  it('truncates texts that are longer than their field', () => {
    const records = new ClientRecords(createClientRecords(1, 2), 0);
    const record = records.open(opening(1));
    records.describe(record, { name: 'n'.repeat(5000), libName: 'l'.repeat(5000) });
    const info = records.read(record);
    expect(info?.name).toBe('n'.repeat(256));
    expect(info?.libName).toBe('l'.repeat(128));
    expect(info?.libVersion).toBe('');
  });

  it('match a Map model under random opens, closes and renames', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('open' as const) }),
      fc.record({ kind: fc.constant('close' as const), pick: fc.nat() }),
      fc.record({ kind: fc.constant('name' as const), pick: fc.nat(), name: fc.string({ maxLength: 20 }) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const records = new ClientRecords(createClientRecords(1, 8), 0);
        const model = new Map<number, { record: number; name: string }>();
        let nextId = 1;
        for (const one of steps) {
          if (one.kind === 'open') {
            const record = records.open(opening(nextId));
            expect(record >= 0).toBe(model.size < 8);
            if (record >= 0) model.set(nextId++, { record, name: '' });
            continue;
          }
          const id = [...model.keys()][one.pick % Math.max(1, model.size)];
          const entry = model.get(id);
          if (entry === undefined) continue;
          if (one.kind === 'close') {
            records.close(entry.record);
            model.delete(id);
          } else {
            entry.name = Buffer.from(one.name, 'latin1').toString('latin1');
            records.describe(entry.record, { name: one.name });
          }
        }
        const shown = records.list().map(({ id, record, name }) => ({ id, record, name }));
        expect(shown).toEqual([...model].map(([id, entry]) => ({ id, ...entry })));
        expect(records.count()).toBe(model.size);
      }),
    );
  });

  it('a reader never sees a name half written', async () => {
    const memory = createClientRecords(1, 1);
    const source = new URL('../../../../src/engine/stats/client-records.ts', import.meta.url).href;
    const stop = new Int32Array(new SharedArrayBuffer(8));
    const worker = new Worker(
      `import { workerData, parentPort } from 'node:worker_threads';
       const { ClientRecords } = await import(workerData.source);
       const records = new ClientRecords(workerData.memory, 0);
       const record = records.open({ id: 1, addr: 'a', laddr: 'b', fd: 1, nowMs: 0 });
       for (let i = 0; Atomics.load(workerData.stop, 0) === 0; i++) {
         records.describe(record, { name: 'abcdefghij'[i % 10].repeat(1 + (i % 200)), libName: String(i % 10).repeat(9) });
         Atomics.store(workerData.stop, 1, i);
       }
       parentPort.postMessage('done');`,
      { eval: true, workerData: { memory, source, stop }, execArgv: ['--input-type=module'] },
    );
    const done = new Promise((resolve, reject) => worker.once('message', resolve).once('error', reject));
    const records = new ClientRecords(memory, -1);
    while (records.count() === 0) await new Promise(setImmediate);
    let readings = 0;
    while (Atomics.load(stop, 1) < 20_000 || readings < 1000) {
      const info = records.read(0);
      // The writer above hardly pauses between changes, so a reader may give up.
      if (info === null) continue;
      readings++;
      expect(new Set(info.name).size).toBeLessThanOrEqual(1);
      if (info.libName !== '') expect(info.libName).toBe(info.libName[0].repeat(9));
    }
    Atomics.store(stop, 0, 1);
    await done;
    await worker.terminate();
  });
});
