/**
 * An open-loop load of GET and SET. Commands are sent on schedule, whether or not earlier commands have been answered,
 * and each latency counts from the time at which the command was due. A stall therefore shows in all commands that it
 * delays, which avoids coordinated omission (Tene, "How NOT to Measure Latency").
 */
import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { ReplyCounter } from '../../../src/tools/tune/reply-counter.ts';
import { addTime, newBuckets, timeAt } from '../../../src/tools/tune/time-buckets.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { StallLog } from './stall-log.ts';

export const CONNECTIONS = 16;
export const VALUE_BYTES = 200;
/** The keys are `k:` and a number of this many digits. */
export const KEY_DIGITS = 9;
const LAST_REPLY_TIMEOUT_MS = 60_000;

/** Random printable characters, which LZF cannot compress. */
export const VALUE = String.fromCharCode(...Array.from({ length: VALUE_BYTES }, () => 33 + Math.random() * 90));
const KEY_HEAD = `$${2 + KEY_DIGITS}\r\nk:`;
const GET_HEAD = `*2\r\n$3\r\nGET\r\n${KEY_HEAD}`;
const SET_HEAD = `*3\r\n$3\r\nSET\r\n${KEY_HEAD}`;
const SET_TAIL = `\r\n$${VALUE_BYTES}\r\n${VALUE}\r\n`;
/** The expiring keys are `e:` and a number. Their time to live is a minute. */
const EXPIRING_HEAD = `*5\r\n$3\r\nSET\r\n${KEY_HEAD.replace('k:', 'e:')}`;
const EXPIRING_TAIL = `${SET_TAIL}$2\r\nEX\r\n$2\r\n60\r\n`;

/** The connections of the load. They stay open between runs, like those of an application. */
export class OpenLoop {
  private readonly pid: number;
  private readonly perMs: number;
  private readonly expiringShare: number;
  private readonly sockets: net.Socket[];
  /** For each connection, the number of the command that its next reply answers. Command n uses connection n mod 16. */
  private awaited: number[] = [];
  private sent = 0;
  private beganMs = 0;
  private seconds: Float64Array[] = [];
  private failure: Error | null = null;

  private constructor({ port, pid }: Pick<ServerProcess, 'port' | 'pid'>, perSecond: number, expiringShare: number) {
    this.pid = pid;
    this.perMs = perSecond / 1000;
    this.expiringShare = expiringShare;
    const buffer = Buffer.alloc(1 << 16);
    this.sockets = Array.from({ length: CONNECTIONS }, (_, connection) => {
      const counter = new ReplyCounter();
      const callback = (bytes: number): boolean => {
        this.onReplies(connection, counter.count(buffer, bytes));
        if (counter.error !== '') this.failure ??= new Error(`the server replied with an error: ${counter.error}`);
        return true;
      };
      return net
        .connect({ port, host: '127.0.0.1', noDelay: true, onread: { buffer, callback } })
        .on('error', (error) => (this.failure ??= error))
        .on('close', () => (this.failure ??= new Error('the server closed a connection')));
    });
  }

  /** `expiringShare` is the fraction of all commands, up to 0.5, that set an expiring key. */
  static async connect(
    server: Pick<ServerProcess, 'port' | 'pid'>,
    perSecond: number,
    expiringShare = 0,
  ): Promise<OpenLoop> {
    const load = new OpenLoop(server, perSecond, expiringShare);
    await Promise.all(load.sockets.map((socket) => once(socket, 'connect')));
    return load;
  }

  /**
   * Sends commands on `keys` random keys until `action` has settled. Returns a latency histogram (time-buckets.ts) for
   * each second, of the commands that were due in that second. Throws if a reply is an error or does not arrive.
   */
  async runDuring(keys: number, action: () => Promise<unknown>): Promise<Float64Array[]> {
    this.awaited = this.sockets.map((_, connection) => connection);
    this.sent = 0;
    this.seconds = [];
    this.beganMs = performance.now();
    const stalls = new StallLog(this.pid);
    const logStalls = (): void => {
      const nowMs = performance.now() - this.beganMs;
      stalls.tick(nowMs, nowMs - Math.min(...this.awaited) / this.perMs);
    };
    const timer = setInterval(() => {
      logStalls();
      this.sendDue(keys);
    }, 1);
    await action().finally(() => clearInterval(timer));
    this.sendDue(keys);
    const deadlineMs = performance.now() + LAST_REPLY_TIMEOUT_MS;
    while (this.failure === null && Math.min(...this.awaited) < this.sent) {
      if (performance.now() > deadlineMs) throw new Error('the server has not answered all commands');
      logStalls();
      await sleep(1);
    }
    // No command is unanswered now, which reports a stall that lasted until the end of the load.
    stalls.tick(performance.now() - this.beganMs, 0);
    if (this.failure !== null) throw this.failure;
    return this.seconds;
  }

  close(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  private sendDue(keys: number): void {
    const due = Math.floor((performance.now() - this.beganMs) * this.perMs);
    for (let first = this.sent; first < Math.min(due, this.sent + CONNECTIONS); first++) {
      let text = '';
      for (let n = first; n < due; n += CONNECTIONS) {
        const key = String(Math.floor(Math.random() * keys)).padStart(KEY_DIGITS, '0');
        const choice = Math.random();
        if (choice < this.expiringShare) text += EXPIRING_HEAD + key + EXPIRING_TAIL;
        else text += choice < 0.5 ? SET_HEAD + key + SET_TAIL : `${GET_HEAD}${key}\r\n`;
      }
      this.sockets[first % CONNECTIONS].write(text, 'latin1');
    }
    this.sent = due;
  }

  private onReplies(connection: number, count: number): void {
    const nowMs = performance.now() - this.beganMs;
    for (let i = 0; i < count; i++, this.awaited[connection] += CONNECTIONS) {
      const dueMs = this.awaited[connection] / this.perMs;
      addTime((this.seconds[Math.floor(dueMs / 1000)] ??= newBuckets()), nowMs - dueMs, 1);
    }
  }
}

/** Returns the highest p99.9 of any `length` consecutive seconds, so that a long event does not dilute a stall. */
export function worstWindowMs(seconds: readonly Float64Array[], length: number): number {
  const starts = Math.max(1, seconds.length - length + 1);
  return Math.max(...Array.from({ length: starts }, (_, first) => timeAt(seconds.slice(first, first + length), 0.999)));
}
