import type { Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { NodeTransport } from '../../../../src/server/net/node-transport.ts';
import { ClientSocket } from '../../../../src/server/net/transport.ts';

class FakeSocket {
  isPaused = false;
  private readonly listeners = new Map<string, (value: unknown) => void>();

  on(event: string, listener: (value: unknown) => void): void {
    this.listeners.set(event, listener);
  }

  emit(event: string, value: unknown): void {
    this.listeners.get(event)!(value);
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  receive(text: string): void {
    this.emit('data', Buffer.from(text));
  }
}

/** A transport whose sinks log what they get. A sink stops reading after bytes that end with "!". */
function rig(onBytes: (text: string) => void = () => {}) {
  const immediates: (() => void)[] = [];
  const transport = new NodeTransport({ ...processHost, soon: (run) => void immediates.push(run) }, null);
  const log: string[] = [];
  const connect = (name: string) => {
    const socket = new FakeSocket();
    let adopted!: ClientSocket;
    transport.adopt(socket as unknown as Socket, (own) => {
      adopted = own;
      return {
        onBytes(buf, start, end) {
          const text = buf.toString('latin1', start, end);
          log.push(`${name} ${text.slice(0, 8)}`);
          onBytes(text);
          return !text.endsWith('!');
        },
        onEnd: () => void log.push(`${name} ends`),
        onClose: () => void log.push(`${name} closes`),
      };
    });
    return Object.assign(socket, { adopted });
  };
  const endIteration = (): void => {
    for (const run of immediates.splice(0)) run();
  };
  return { transport, log, immediates, endIteration, a: connect('a'), b: connect('b') };
}

test('short reads are processed together at the end of the event loop iteration, followed by their tasks', () => {
  const { transport, log, immediates, endIteration, a, b } = rig(() => transport.afterTurn(() => log.push('task')));
  a.receive('1');
  b.receive('2');
  expect(log).toEqual([]);
  endIteration();
  expect([log, immediates]).toEqual([['a 1', 'b 2', 'task', 'task'], []]);
});

test.each([
  ['a short read', 'data', Buffer.from('2'), 'a 2'],
  ['a long read', 'data', Buffer.alloc(1000, '2'), 'a 22222222'],
  ['the end', 'end', undefined, 'a ends'],
  ['the close', 'close', undefined, 'a closes'],
])('%s is delivered after an earlier deferred read', (_, event, value, entry) => {
  const { log, endIteration, a } = rig();
  a.receive('1');
  a.emit(event, value);
  endIteration();
  expect(log).toEqual(['a 1', entry]);
});

test('the last return value of the read callback decides whether the socket is paused', () => {
  const { endIteration, a, b } = rig();
  b.receive('1!');
  b.receive('2');
  a.receive('1!');
  endIteration();
  expect([a.isPaused, b.isPaused]).toEqual([true, false]);
});

test('a slow script can consume a deferred read, which is then not delivered again', () => {
  const taken = Buffer.alloc(4);
  const { log, endIteration, a, b } = rig(() => b.adopted.readNow(taken));
  a.receive('script');
  b.receive('kill');
  endIteration();
  expect([log, String(taken)]).toEqual([['a script'], 'kill']);
});

test('a slow script does not read from a socket that has an undelivered long read', () => {
  const readSocket = vi.spyOn(ClientSocket.prototype, 'readNow').mockReturnValue(0);
  onTestFinished(() => readSocket.mockRestore());
  const { a, b } = rig((text) => text === 'script' && b.adopted.readNow(Buffer.alloc(4)));
  a.receive('script');
  b.receive('x'.repeat(1000));
  expect(readSocket).not.toHaveBeenCalled();
  b.adopted.readNow(Buffer.alloc(4));
  expect(readSocket).toHaveBeenCalledOnce();
});

test('reads of a single active client are processed immediately, until another client sends', () => {
  const { transport, log, immediates, endIteration, a, b } = rig(() => transport.afterTurn(() => log.push('task')));
  for (let i = 0; i < 10; i++) {
    a.receive('1');
    endIteration();
  }
  log.length = 0;
  a.receive('2');
  expect([log, immediates]).toEqual([['a 2', 'task'], []]);
  b.receive('3');
  a.receive('4');
  expect(log).toHaveLength(2);
});
