/**
 * The estimates that need a sample of random keys: the gain of compression, and the memory by key prefix. They run in
 * the server, because browsers lack its codecs.
 */
import { actualCompression } from '../../../diagnosis/compression-advice.ts';
import type { ServerSample } from '../../../diagnosis/interval.ts';
import {
  estimateCompression,
  MAX_STRING_BYTES,
  savingsOf,
} from '../../../diagnosis/key-sample/compression-estimate.ts';
import { databasesOf, RandomKeys, type RunCommands } from '../../../diagnosis/key-sample/random-keys.ts';
import type { HttpExchange } from '../http-exchange.ts';
import { InfoFields } from './page/server-snapshot.ts';
import { groupByPrefix, type PrefixMemory } from './prefix-memory.ts';
import { commandsOf, lastReply, RefusedError, sendOutcome } from './user-commands.ts';
import { denialIn } from './user-rights.ts';

/** The memory of one estimate: its compressor, the names of its keys, and one pipeline of values. */
const RESERVED_BYTES = 8 << 20;

/** Reserves the memory of an estimate, and reads INFO. Throws RefusedError. */
async function beginEstimate(exchange: HttpExchange): Promise<{ run: RunCommands; info: ServerSample['info'] }> {
  if (!exchange.client.reserve(exchange, RESERVED_BYTES)) throw new RefusedError('OOM too many estimates are running');
  const run = commandsOf(exchange);
  return { run, info: new InfoFields((await lastReply(run, [['INFO', 'all']])).text).fields };
}

/**
 * Serves `/compression-estimate`. Sends `{ advice }`, which is null if the server has no keys, or status 400 with the
 * error of a refused command.
 */
export function answerEstimate(exchange: HttpExchange): Promise<void> {
  return sendOutcome(exchange, async () => {
    const { run, info } = await beginEstimate(exchange);
    return { advice: actualCompression(info) ?? (await estimateCompression(run, info)) };
  });
}

/**
 * Samples the keys that the user may read, within SAMPLE_LIMITS. If compression is on, it reads no values. Throws
 * RefusedError or SampleRefusedError.
 */
export async function prefixMemoryOf(exchange: HttpExchange): Promise<PrefixMemory> {
  const { session } = exchange.client;
  const { run, info: all } = await beginEstimate(exchange);
  const denied = databasesOf(all).filter(({ index }) => denialIn(session, ['RANDOMKEY'], index) !== null);
  const info = new Map(all);
  for (const { index } of denied) info.delete(`db${index}`);
  const isCompressed = actualCompression(info) !== null;
  let [drawn, accepted] = [0, 0];
  const keys = new RandomKeys(run, info, isCompressed ? 0 : MAX_STRING_BYTES, (name, db) => {
    const reads = [
      ['TYPE', name],
      ['MEMORY', 'USAGE', name],
      ['GETRANGE', name, '0', '0'],
    ];
    const isReadable = reads.every((words) => denialIn(session, words, db) === null);
    drawn++;
    accepted += Number(isReadable);
    return isReadable;
  });
  const sample = await savingsOf(keys.draw(), info);
  const total = databasesOf(info).reduce((sum, db) => sum + db.keys, 0);
  const readableKeys = (total * accepted) / Math.max(1, drawn);
  return { ...groupByPrefix(sample, readableKeys), sampledKeys: sample.length, isCompressed };
}
