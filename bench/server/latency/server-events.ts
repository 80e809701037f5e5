/** The events of latency.ts, in the order in which one server goes through them. To add one, add it to EVENTS. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { infoFields } from '../../../src/tools/tune/server-questions.ts';
import type { RespClient } from '../../../test/support/resp-client.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { KEY_DIGITS, VALUE } from './open-loop.ts';

export interface EventContext {
  readonly server: ServerProcess;
  /** A connection for control commands. */
  readonly client: RespClient;
  /** The number of keys of the load. */
  readonly keys: number;
}

export interface ServerEvent {
  readonly title: string;
  /** Runs before the load. */
  readonly prepare?: (context: EventContext) => Promise<unknown>;
  /** Starts after LEAD_MS of load, and resolves when the event is over. */
  readonly run?: (context: EventContext) => Promise<unknown>;
  /** The load uses this many times as many keys as exist. */
  readonly keyFactor?: number;
  /** The INFO field in which Redis and Valkey report the private memory of the event's child process. */
  readonly childMemoryField?: string;
  /** The maximum p99.9, in ms or as a multiple of the better peer's. */
  readonly goal?: { readonly ms: number } | { readonly ratio: number };
}

export const LEAD_MS = 1000;
/** The events on a part of the data use this fraction of the number of keys. */
const PART = 1 / 5;
const POLL_MS = 500;
const EVENT_TIMEOUT_MS = 900_000;
const CALLS_PER_SCRIPT = 20_000;
const PAIRS_PER_MSET = 100;
const NEW_COMMANDS = ['HSET h # v', 'ZADD z # #', 'LPUSH l #', 'SADD s #', 'XADD x * f #', 'INCR n', 'PFADD p #'];
const CALLS_PER_NEW_COMMAND = 200;

export async function infoNumber(client: RespClient, section: string, field: string): Promise<number> {
  return Number(infoFields(String(await client.must('INFO', section))).get(field));
}

export async function pollUntil(what: string, isDone: () => Promise<boolean>): Promise<void> {
  for (const deadlineMs = performance.now() + EVENT_TIMEOUT_MS; !(await isDone()); await sleep(POLL_MS))
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting for ${what}`);
}

/** Waits until no `bgsave` or `rewrite`, as `kind` matches, is running or scheduled. Throws if one has failed. */
export function awaitSnapshots(client: RespClient, kind = 'bgsave|rewrite'): Promise<void> {
  return pollUntil('a snapshot', async () => {
    const info = String(await client.must('INFO', 'persistence'));
    if (/_status:err/.test(info)) throw new Error(`a snapshot has failed:\n${info}`);
    return !new RegExp(`(${kind})_(in_progress|scheduled):1`).test(info);
  });
}

/** Runs a command `count` times in scripts. `words` is Lua, in which `n` is a padded counter and `value` is VALUE. */
async function repeatOnServer(client: RespClient, count: number, words: string): Promise<void> {
  const script = `local value = ARGV[3]
for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do
  local n = string.format('%0${KEY_DIGITS}d', i)
  redis.call(${words})
end`;
  for (let first = 0; first < count; first += CALLS_PER_SCRIPT)
    await client.must('EVAL', script, 0, first, Math.min(first + CALLS_PER_SCRIPT, count) - 1, VALUE);
}

/** Creates the keys of the load. Scripts do that, so that the command path of the load is not optimized yet. */
export function createKeys({ client, keys }: EventContext): Promise<void> {
  return repeatOnServer(client, keys, "'SET', 'k:' .. n, value");
}

const snapshotBy =
  (command: string, kind: string) =>
  async ({ client }: EventContext): Promise<void> => {
    await client.must(command);
    await awaitSnapshots(client, kind);
  };

async function useNewCommands({ client }: EventContext): Promise<void> {
  for (const command of NEW_COMMANDS)
    for (let n = 0; n < CALLS_PER_NEW_COMMAND; n++, await sleep(1))
      await client.must(...command.replaceAll('#', String(n)).split(' '));
}

/** Receives a snapshot as a replica does, and discards it. A real replica would take a core to load it. */
async function receiveSnapshot({ server }: EventContext): Promise<void> {
  const [code] = await once(spawn('redis-cli', ['-p', String(server.port), '--rdb', '-'], { stdio: 'ignore' }), 'exit');
  if (code !== 0) throw new Error('redis-cli --rdb has failed');
}

/** Creates keys that all expire at the same time, and returns shortly before that time. */
async function createExpiringKeys({ client, keys }: EventContext): Promise<void> {
  const beganMs = Date.now();
  await repeatOnServer(client, keys * PART, "'SET', 'e:' .. n, value");
  // Setting the expiry times takes about as long as creating the keys.
  const expiryMs = Date.now() + 2 * (Date.now() - beganMs) + 2 * LEAD_MS;
  await repeatOnServer(client, keys * PART, `'PEXPIREAT', 'e:' .. n, '${expiryMs}'`);
  if (Date.now() > expiryMs - LEAD_MS) throw new Error('the keys would expire before the load begins');
  await sleep(expiryMs - LEAD_MS - Date.now());
}

function awaitExpiry({ client }: EventContext): Promise<void> {
  return pollUntil('the expiry', async () => !/\bexpires=[1-9]/.test(String(await client.must('INFO', 'keyspace'))));
}

/** Fills an empty database, whose hash table thereby doubles many times. */
async function growTable({ client, keys }: EventContext): Promise<void> {
  await client.must('SELECT', 1);
  for (let first = 0; first < keys * PART; first += PAIRS_PER_MSET, await sleep(1))
    await client.must('MSET', ...Array.from({ length: PAIRS_PER_MSET }, (_, i) => [`g:${first + i}`, 'v']).flat());
  await client.must('SELECT', 0);
}

async function limitMemory({ client }: EventContext): Promise<void> {
  const bytes = await infoNumber(client, 'memory', 'used_memory');
  await client.must('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru', 'maxmemory', bytes);
}

const HALF_OF_PEER = { ratio: 0.5 };

export const FIRST_SECONDS: ServerEvent = { title: 'first seconds', goal: { ms: 50 } };
export const STEADY: ServerEvent = { title: 'steady', goal: { ratio: 1.5 } };

export const EVENTS: readonly ServerEvent[] = [
  FIRST_SECONDS,
  STEADY,
  {
    title: 'AOF rewrite',
    run: snapshotBy('BGREWRITEAOF', 'rewrite'),
    childMemoryField: 'aof_last_cow_size',
    goal: HALF_OF_PEER,
  },
  { title: 'BGSAVE', run: snapshotBy('BGSAVE', 'bgsave'), childMemoryField: 'rdb_last_cow_size', goal: HALF_OF_PEER },
  { title: 'full sync', run: receiveSnapshot, childMemoryField: 'rdb_last_cow_size' },
  { title: 'mass expiry', prepare: createExpiringKeys, run: awaitExpiry, goal: HALF_OF_PEER },
  { title: 'new commands', run: useNewCommands },
  {
    title: 'UNLINK',
    prepare: ({ client, keys }) => repeatOnServer(client, keys * PART, "'SADD', 'members', 'm:' .. n"),
    run: ({ client }) => client.must('UNLINK', 'members'),
  },
  { title: 'table growth', run: growTable },
  {
    title: 'full cache',
    prepare: limitMemory,
    run: ({ client }) => pollUntil('an eviction', async () => (await infoNumber(client, 'stats', 'evicted_keys')) > 0),
    keyFactor: 4,
    goal: { ms: 10 },
  },
  { title: 'FLUSHALL ASYNC', run: ({ client }) => client.must('FLUSHALL', 'ASYNC') },
];

/** Describes the events on a result page. */
export function eventNotes(keys: number): string[] {
  const part = (keys * PART).toLocaleString('en');
  return [
    `In *mass expiry*, ${part} more keys expire in the same millisecond. *UNLINK* deletes a set of that many members, and *table growth* adds that many keys to an empty database.`,
    `*New commands* is the first use of ${NEW_COMMANDS.length} other commands. The receiver of the *full sync* discards the snapshot.`,
    'For *full cache*, `maxmemory` is set to the memory in use, with `allkeys-lru`, and most writes create a key.',
  ];
}
