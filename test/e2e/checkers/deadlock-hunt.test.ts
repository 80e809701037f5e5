/**
 * Checks that under a mixed load every request gets a reply, money and tokens are conserved, and a reload keeps the
 * data. HUNT_SECONDS=300 makes each hunt longer; HUNT_SEED repeats its commands.
 */
import { afterEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { ALL_MONEY, DeadlockHunt, TOKENS } from './deadlock-hunt.ts';

const LONG = process.env['HUNT_SECONDS'] !== undefined;
const SECONDS = Number(process.env['HUNT_SECONDS'] ?? 3);
const SEED = seedOf('HUNT_SEED');
const MIN = { requests: SECONDS * 100, handedOver: SECONDS * 10, snapshots: 1 };

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const shapes: [number, string][] = [
  [2, 'ring'],
  [4, 'auto'],
  ...(LONG
    ? ([
        [2, 'auto'],
        [4, 'ring'],
        [1, 'auto'],
      ] as [number, string][])
    : []),
];

test.each(shapes)(
  `%i workers, %s: no client hangs and nothing is lost (seed ${SEED})`,
  async (workers, mode) => {
    const server = await servers.start({
      command: serverUnderTest(),
      options: { appendonly: 'yes', appendfsync: 'everysec', 'enable-debug-command': 'yes' },
      skeinOptions: { workers, shards: 4, 'cross-shard': mode },
    });
    const result = await new DeadlockHunt(server, {
      seconds: SECONDS,
      seed: SEED,
      min: MIN,
      stallMs: TIMEOUT_MS,
    }).run();
    expect(result.replies).toBe(result.requests);
    expect([...result.sums]).toEqual([ALL_MONEY]);
    expect(result.tokens).toEqual([...TOKENS].sort());
    if (LONG) console.log(`${workers} workers, ${mode}:`, { ...result, sums: [...result.sums] });

    const client = await server.connect();
    // A key with an expiry may be deleted at any moment, which would change the digest.
    await waitUntil(
      'the end of all keys with a deadline',
      async () => !/expires=[1-9]/.test(String(await client.must('INFO', 'keyspace'))),
    );
    const before = await client.must('DEBUG', 'DIGEST');
    await client.must('DEBUG', 'RELOAD');
    expect(await client.must('DEBUG', 'DIGEST')).toBe(before);
    client.close();
  },
  SECONDS * 1000 + 240_000,
);
