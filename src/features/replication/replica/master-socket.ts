/** One connection to the master, with its input buffer. */

import type net from 'node:net';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { frameOf } from '../../../resp/request-frame.ts';
import { dial } from '../../../server/net/outgoing/dial.ts';
import { UnparsedInput } from '../../../server/net/unparsed-input.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { LinkError, type LinkInput, type Words } from '../psync-client.ts';

const READ_BYTES = 256 * 1024;
/** An input buffer that has grown beyond this size for a large command is released once it is empty. */
const KEPT_BYTES = 4 * FEATURE_THRESHOLDS.waitingMasterBytes;
const NO_BYTES = Buffer.alloc(0);

/** The callbacks of a MasterSocket. None is called after `close`. */
export interface SocketEvents {
  connected(): void;
  received(): void;
  lost(reason: string): void;
  /** Input was dropped because a buffer could not be allocated. The callback must close the socket. */
  outOfMemory(): void;
}

/**
 * Buffers input until `consume` is called. `unread` returns a view that is valid until the next `consume` or socket
 * read.
 */
export class MasterSocket implements LinkInput {
  readonly socket: net.Socket;
  /** The length that the input must reach to complete the next command, as far as it is known. */
  frameBytes = 0;
  private readonly input: UnparsedInput;
  private isClosed = false;

  /** Connects to `master`, which has the form of the setting replicaof. Throws LinkError. */
  constructor(worker: WorkerThread, master: string, events: SocketEvents) {
    const { host, settings, counters } = worker;
    const buffer = Buffer.allocUnsafeSlow(READ_BYTES);
    const callback = host.guard((bytes: number) => {
      if (this.isClosed) return false;
      counters[COUNTER.readsProcessed]++;
      counters[COUNTER.netInputBytes] += bytes;
      counters[COUNTER.replicationInputBytes] += bytes;
      try {
        this.input.append(buffer, 0, bytes, this.frameBytes);
      } catch (error) {
        if (!isAllocationFailure(error)) throw error;
        events.outOfMemory();
        return false;
      }
      events.received();
      return true;
    }, false);
    const socket = (this.socket = connectToMaster(worker, master, { buffer, callback }));
    this.input = new UnparsedInput(worker.inputs);
    const on = <T>(event: string, run: (value: T) => void): void =>
      void socket.on(
        event,
        host.guard((value: T) => (this.isClosed ? undefined : run(value)), undefined),
      );
    socket.setNoDelay(true);
    on(settings.flag('tls-replication') ? 'secureConnect' : 'connect', events.connected);
    on('error', (error: Error) => events.lost(error.message));
    on('close', () => events.lost('the connection was closed'));
  }

  get bytes(): number {
    return this.input.bytes;
  }

  unread(): Buffer {
    const { buf, start, end } = this.input;
    return buf === null ? NO_BYTES : buf.subarray(start, end);
  }

  consume(bytes: number): void {
    const { input } = this;
    input.start += bytes;
    if (input.bytes === 0) input.rewind(KEPT_BYTES);
  }

  /**
   * Applies backpressure: pauses the socket while too much input is buffered, and resumes it otherwise. `needsMore` is
   * true if the buffered input cannot be processed until more arrives.
   */
  applyBackpressure(needsMore: boolean): void {
    if (!needsMore && this.bytes > FEATURE_THRESHOLDS.waitingMasterBytes) this.socket.pause();
    else if (this.socket.isPaused()) this.socket.resume();
  }

  /**
   * Sends a command, and returns its length in bytes. String arguments are latin1 (one character per byte), like
   * setting values.
   */
  send(words: Words): number {
    const frame = frameOf(words);
    this.socket.write(frame);
    return frame.length;
  }

  close(): void {
    this.isClosed = true;
    this.socket.destroy();
    this.input.drop();
  }
}

function connectToMaster(
  { host: { network }, settings }: WorkerThread,
  master: string,
  onread: net.OnReadOpts,
): net.Socket {
  const [host, port] = master.split(' ');
  try {
    return dial(network, settings, host, Number(port), { tls: settings.flag('tls-replication'), onread });
  } catch (error) {
    throw new LinkError((error as Error).message);
  }
}
