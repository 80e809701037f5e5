import type { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { processHost } from '../../../../src/env/host.ts';
import { NodeTransport } from '../../../../src/server/net/node-transport.ts';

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

/** A transport whose sinks log what they get, when its turn runs if they may wait. "!" stops the reading. */
function rig(onBytes: () => void = () => {}) {
  const immediates: (() => void)[] = [];
  const transport = new NodeTransport({ ...processHost, soon: (run) => void immediates.push(run) }, null);
  const log: string[] = [];
  const waiting: (() => void)[] = [];
  transport.turn = {
    run() {
      for (const run of waiting.splice(0)) run();
    },
  };
  const connect = (name: string) => {
    const socket = new FakeSocket();
    transport.adopt(socket as unknown as Socket, () => ({
      onBytes(buf, start, end, _, mayWait) {
        const text = buf.toString('latin1', start, end);
        const run = (): void => {
          log.push(`${name} ${text}`);
          onBytes();
        };
        if (mayWait) waiting.push(run);
        else run();
        return !text.endsWith('!');
      },
      onEnd: () => void log.push(`${name} ends`),
      onClose: () => void log.push(`${name} closes`),
    }));
    return socket;
  };
  const endIteration = (): void => {
    for (const run of immediates.splice(0)) run();
  };
  return { transport, log, immediates, endIteration, a: connect('a'), b: connect('b') };
}

test('reads run together after the iteration, and their tasks follow in the same one', () => {
  const { transport, log, immediates, endIteration, a, b } = rig(() => transport.afterTurn(() => log.push('task')));
  a.receive('1');
  b.receive('2');
  expect(log).toEqual([]);
  endIteration();
  expect([log, immediates]).toEqual([['a 1', 'b 2', 'task', 'task'], []]);
});

test('the sink decides whether the socket is read, and hears of its end', () => {
  const { log, a, b } = rig();
  a.receive('1!');
  b.receive('2');
  for (const event of ['end', 'close']) b.emit(event, undefined);
  expect([a.isPaused, b.isPaused, log]).toEqual([true, false, ['b ends', 'b closes']]);
});

test('a lone client is answered inside its read, until another one sends', () => {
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
