import { Socket } from 'node:net';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { oldValueOf } from '../../../../src/engine/api/records/key-history.ts';
import type { Session } from '../../../../src/engine/api/session/session.ts';
import { ReplyDependencies } from '../../../../src/engine/dispatch/reply/reply-dependencies.ts';
import { PacketSocket } from '../../../../src/features/cluster/node/packet-socket.ts';
import { ImportFrames } from '../../../../src/features/cluster/slot-migration/import-frames.ts';
import { runImportStep } from '../../../../src/features/cluster/slot-migration/import-work.ts';
import { MigrationError } from '../../../../src/features/cluster/slot-migration/migration-job.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';
import { PendingPushes } from '../../../../src/server/net/pending-pushes.ts';
import type { WorkerThread } from '../../../../src/server/worker/worker-thread.ts';
import { frame } from '../../../support/resp-client.ts';
import { InProcess } from '../../commands/in-process.ts';

const BYTES = Buffer.alloc(2 ** 20);
afterEach(() => vi.restoreAllMocks());

function refuseNext(allocator: 'allocUnsafe' | 'allocUnsafeSlow'): void {
  vi.spyOn(Buffer, allocator).mockImplementationOnce(() => {
    throw new RangeError('Array buffer allocation failed');
  });
}

test('a push whose allocation fails marks the output as truncated, even if later pushes would fit', () => {
  const [pushes, reply] = [new PendingPushes(), new ReplyWriter()];
  refuseNext('allocUnsafe');
  pushes.add(BYTES, 0, 100, -1);
  pushes.add(BYTES, 0, 10, -1);
  pushes.moveTo({} as Session, reply, new ReplyDependencies(1));
  expect(reply.isTruncated).toBe(true);
});

test('a failed allocation for a packet closes the cluster bus link', async () => {
  const { promise, resolve: onEnd } = Promise.withResolvers<string>();
  const { socket } = new PacketSocket(new Socket(), 0, { onPacket() {}, onEnd, knows: () => true });
  socket.emit('data', Buffer.from('RC'));
  refuseNext('allocUnsafe');
  socket.emit('data', BYTES);
  expect(await promise).toMatch(/out of memory/);
});

test('a failed allocation for a record fails the slot migration', () => {
  const frames = new ImportFrames();
  refuseNext('allocUnsafeSlow');
  expect(() => frames.add(BYTES)).toThrow(MigrationError);
});

test.each(['Args.grow', 'keysInSlots'])('a failed allocation in %s fails the slot import', async (caller) => {
  const worker = {
    commands: COMMANDS,
    executor: new InProcess().parts().executor,
    access: { shardOfSlot: [0] },
    // The slot has its marker key.
    shardSteps: { read: async () => 1 },
    host: { clock: { uptimeMs: () => 0 } },
    readClock() {},
    durability: { drainAll() {} },
    dispatcher: { notifyThreads() {} },
  } as unknown as WorkerThread;
  const frames = new Uint8Array(frame(['DEL', ...Array(999).fill('k')]));
  const construct = (type: Int32ArrayConstructor, args: [number]): Int32Array => {
    const error = new RangeError('Array buffer allocation failed');
    if (error.stack!.includes(caller)) throw error;
    return new type(...args);
  };
  vi.stubGlobal('Int32Array', new Proxy(Int32Array, { construct }));
  onTestFinished(() => void vi.unstubAllGlobals());
  expect(await runImportStep(worker, { type: 'apply', slots: [[0, 16383]], frames })).toMatch(/out of memory/);
});

test('a history does not keep an old value whose buffer is refused', () => {
  const server = new InProcess();
  server.run('HSET', 'k', 'field', Buffer.alloc(2 ** 21));
  const key = Buffer.from('k');
  const find = (ks: (typeof server.access.spaces)[number]) => ks.find(0, ks.hasher.hash(key, 0, 1), key, 0, 1);
  const ks = server.access.spaces.find((one) => find(one) !== 0)!;
  const notKept = oldValueOf(ks, find(ks));
  server.run('HSET', 'k', 'field', Buffer.alloc(2 ** 23));
  vi.spyOn(Buffer, 'allocUnsafeSlow').mockImplementation((bytes) => {
    if (bytes >= 2 ** 23) throw new RangeError('Array buffer allocation failed');
    return Buffer.alloc(bytes);
  });
  expect(oldValueOf(ks, find(ks))).toBe(notKept);
});
