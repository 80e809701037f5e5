/** Message ports between simulated threads. Messages are cloned, as between real threads. */
import { EventEmitter } from 'node:events';
import { Endpoint } from './network.ts';
import type { EventLoop } from './scheduler.ts';
import { SimulatedSocket } from './sockets.ts';

/** One end of a channel. Like a MessagePort, it keeps its messages until it has a listener. */
export class Port {
  other!: Port;
  /** The thread that owns the port. */
  loop: EventLoop;
  private readonly events = new EventEmitter();
  private readonly queue: unknown[] = [];
  private isClosed = false;

  constructor(loop: EventLoop) {
    this.loop = loop;
  }

  static pair(first: EventLoop, second: EventLoop): [Port, Port] {
    const [a, b] = [new Port(first), new Port(second)];
    [a.other, b.other] = [b, a];
    return [a, b];
  }

  postMessage(message: unknown, transfer: readonly unknown[] = []): void {
    const { other } = this;
    if (this.isClosed || this.loop.hasEnded) return;
    other.queue.push(cloneFor(other.loop, message, transfer));
    other.loop.post(other.deliver);
  }

  /** Works like `receiveMessageOnPort`. */
  take(): unknown {
    return this.queue.shift();
  }

  /** Delivers the queued messages now, as Node.js does before it emits a thread's `exit` event. */
  drain(): void {
    for (let left = this.queue.length; left > 0; left--) this.deliver();
  }

  on(event: string, listener: (value: never) => void): this {
    this.events.on(event, listener as (value: unknown) => void);
    if (event === 'message') for (const _ of this.queue) this.loop.post(this.deliver);
    return this;
  }

  once(event: string, listener: (value: never) => void): this {
    const first = (value: never): void => {
      this.off(event, first);
      listener(value);
    };
    return this.on(event, first);
  }

  off(event: string, listener: (value: never) => void): this {
    this.events.off(event, listener as (value: unknown) => void);
    return this;
  }

  emit(event: string, value: unknown): void {
    this.events.emit(event, value);
  }

  close(): void {
    this.isClosed = this.other.isClosed = true;
  }

  ref(): void {}

  unref(): void {}

  private readonly deliver = (): void => {
    if (this.queue.length > 0 && this.events.listenerCount('message') > 0) this.emit('message', this.queue.shift());
  };
}

/** Works like `structuredClone`, and passes the simulated sockets, handles and ports in `transfer` to `receiver`. */
export function cloneFor(receiver: EventLoop, value: unknown, transfer: readonly unknown[] = []): unknown {
  const moved = transfer.filter(
    (one) => one instanceof SimulatedSocket || one instanceof Port || one instanceof Endpoint,
  );
  if (moved.length === 0 && transfer.length > 0) return structuredClone(value, { transfer: transfer as ArrayBuffer[] });
  for (const one of moved) if (!(one instanceof Endpoint)) one.loop = receiver;
  const copy = (part: unknown): unknown => {
    // A clone of shared memory would be the same memory, and a thread's first message has thousands of such buffers.
    const isShared = part instanceof SharedArrayBuffer || (typeof part !== 'object' && typeof part !== 'function');
    if (isShared || (moved as unknown[]).includes(part)) return part;
    if (Array.isArray(part)) return part.map(copy);
    if (part?.constructor !== Object) return structuredClone(part);
    return Object.fromEntries(Object.entries(part).map(([name, field]) => [name, copy(field)]));
  };
  return copy(value);
}
