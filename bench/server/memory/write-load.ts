/** A cheap load generator for memory measurements: it writes prepared pipelines, and changes only the keys in them. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import net from 'node:net';
import { pauseFor } from '../../../test/support/wait-until.ts';

const CONNECTIONS = 16;
const PIPELINE = 32;
const DIGITS = 12;
const KEY = `key:${'0'.repeat(DIGITS)}`;
const NEWLINE = 10;
const ZERO = 48;

/** A kind of value. */
export interface Shape {
  readonly title: string;
  /** A low estimate of the memory that one key needs. */
  readonly keyBytes: number;
  /** Returns the command that writes one value. `rank`, from 0 to 1, selects its size. The reply must be one line. */
  write(key: string, rank: number): string[];
}

/** Returns text that hardly compresses, so that snapshots have a realistic size and duration. */
function text(bytes: number): string {
  return randomBytes(bytes).toString('base64').slice(0, bytes);
}

/** Strings whose lengths are evenly distributed from `min` to `max` bytes. */
export function strings(title: string, min: number, max = min): Shape {
  const write = (key: string, rank: number) => ['SET', key, text(Math.round(min + rank * (max - min)))];
  return { title, keyBytes: 40 + (min + max) / 2, write };
}

/** Hashes of `fields` fields, each with a value of `bytes` bytes. */
export function hashes(title: string, fields: number, bytes: number): Shape {
  const pairs = () => Array.from({ length: fields }, (_, field) => [`field:${field}`, text(bytes)]).flat();
  return { title, keyBytes: 40 + fields * (bytes + 10), write: (key) => ['HSET', key, ...pairs()] };
}

export interface WritePlan {
  readonly port: number;
  readonly shape: Shape;
  /** Returns the number of the next key. */
  nextKey(): number;
  /** The default is as fast as the server accepts the writes. */
  readonly bytesPerSecond?: number;
}

/** Writes until `work` has settled, and returns its result. Throws if a write gets an error other than LOADING. */
export async function whileWriting<T>(plan: WritePlan, work: () => Promise<T>): Promise<T> {
  let isOver = false;
  const result = work().finally(() => (isOver = true));
  await Promise.all([result, ...Array.from({ length: CONNECTIONS }, (_, i) => writeUntil(plan, i, () => isOver))]);
  return result;
}

async function writeUntil(plan: WritePlan, connection: number, isOver: () => boolean): Promise<void> {
  const { bytes, keyEnds } = pipelineOf(plan.shape, connection);
  const intervalMs = (1000 * CONNECTIONS * bytes.length) / (plan.bytesPerSecond ?? Infinity);
  const socket = net.connect(plan.port, '127.0.0.1').setNoDelay(true);
  await once(socket, 'connect');
  const chunks = socket[Symbol.asyncIterator]();
  for (let dueMs = performance.now(); !isOver(); dueMs = Math.max(dueMs + intervalMs, performance.now())) {
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await pauseFor(waitMs);
    for (const end of keyEnds)
      for (let at = end - 1, rest = plan.nextKey(); at >= end - DIGITS; at--, rest = Math.floor(rest / 10))
        bytes[at] = ZERO + (rest % 10);
    socket.write(bytes);
    let replies = '';
    for (let lines = 0; lines < PIPELINE;) {
      const { value, done } = await chunks.next();
      if (done) throw new Error('the server closed the connection');
      for (const byte of value as Buffer) if (byte === NEWLINE) lines++;
      replies += value;
    }
    const error = /^-(?!LOADING).*/m.exec(replies);
    if (error !== null) throw new Error(`a write failed: ${error[0]}`);
    if (replies.startsWith('-LOADING')) await pauseFor(20);
  }
  socket.destroy();
}

/** Returns the bytes of a connection's pipeline, and the offset at which each of its keys ends. */
function pipelineOf(shape: Shape, connection: number): { bytes: Buffer; keyEnds: number[] } {
  const keyEnds: number[] = [];
  let pipeline = '';
  for (let i = 0; i < PIPELINE; i++) {
    const words = shape.write(KEY, (i + connection / CONNECTIONS) / PIPELINE);
    const command = `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
    keyEnds.push(pipeline.length + command.indexOf(KEY) + KEY.length);
    pipeline += command;
  }
  return { bytes: Buffer.from(pipeline, 'latin1'), keyEnds };
}
