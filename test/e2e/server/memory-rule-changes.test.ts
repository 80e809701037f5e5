/** The byte counts of memory rules stay exact while several workers write and the rules change, and after a restart. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
const directory = mkdtempSync(join(tmpdir(), 'skein-memory-rules-'));
afterAll(async () => {
  await servers.removeAll();
  rmSync(directory, { recursive: true, force: true });
});

const RULES = ['cache:*', '300kb', 'allkeys-lru', 'queue:*', '0', 'noeviction', 'db:1', '1mb', 'allkeys-random'];
const OTHER_RULES = 'db:1 0 noeviction *:1* 500kb allkeys-lru cache:* 0 noeviction';
const ROUNDS = 60;

/** Waits until eviction and lazy freeing have finished, and returns the used bytes of each rule. */
async function used(client: RespClient): Promise<number[]> {
  let rules: number[][] = [];
  await waitUntil('the rules keep their limits, and deleted values are free', async () => {
    const memory = String(await client.must('INFO', 'memory'));
    const found = [...memory.matchAll(/memory_rule_\d+:used=(\d+),limit=(\d+)/g)];
    rules = found.map(([, bytes, limit]) => [Number(bytes), Number(limit) || Number.POSITIVE_INFINITY]);
    return memory.includes('lazyfree_pending_objects:0') && rules.every(([bytes, limit]) => bytes <= limit);
  });
  return rules.map(([bytes]) => bytes);
}

async function setRules(client: RespClient, rules: string): Promise<void> {
  await client.must('CONFIG', 'SET', 'memory-rule', rules);
}

/**
 * Writes strings and lists, and moves list elements and whole lists between keys that belong to different memory rules.
 */
async function write(client: RespClient, number: number): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) {
    await client.must('SELECT', round % 2);
    const commands = Array.from({ length: 50 }, (_, i) => {
      const n = (round * 7919 + i * 31 + number) % 400;
      return [
        ['SET', `cache:${n}`, 'v'.repeat(n * 10)],
        ['RPUSH', `queue:${n % 9}`, 'x'.repeat(n), 'x'],
        ['LMOVE', `queue:${n % 9}`, `other:${n % 5}`, 'LEFT', 'RIGHT'],
        ['RENAME', `other:${n % 5}`, `cache:list:${n % 7}`],
        ['APPEND', `string:${n}`, 'x'.repeat(n)],
        ['DEL', `cache:${n % 100}`],
      ];
    }).flat();
    await client.pipeline(commands);
  }
}

test('bytes per rule stay exact with writes during rule changes, after DEBUG RELOAD and after a restart', async () => {
  const start = {
    command: SKEIN,
    directory,
    options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
    skeinOptions: { workers: 2, shards: 2, 'memory-rule': RULES },
  };
  const server = await servers.start(start);
  const clients = await Promise.all([1, 2, 3].map(() => server.connect()));
  const admin = await server.connect();
  let isWriting = true;
  const writes = Promise.all(clients.map(write)).finally(() => {
    isWriting = false;
  });
  const rules = RULES.join(' ');
  // Each change recounts all keys under all latches, so unlimited changes would starve the writers.
  for (let round = 0; isWriting && round < ROUNDS; round++)
    for (const text of [OTHER_RULES, '', rules]) await setRules(admin, text);
  await writes;

  const after = await used(admin);
  expect(after).toHaveLength(3);
  await setRules(admin, '');
  await setRules(admin, rules);
  expect(await used(admin)).toEqual(after);
  await admin.must('DEBUG', 'RELOAD');
  const reloaded = await used(admin);
  expect(reloaded).toHaveLength(3);
  await setRules(admin, '');
  await setRules(admin, rules);
  expect(await used(admin)).toEqual(reloaded);
  await server.stop();

  const again = await servers.start(start);
  const client = await again.connect();
  const restarted = await used(client);
  expect(Math.min(...restarted)).toBeGreaterThan(0);
  await setRules(client, '');
  await setRules(client, rules);
  expect(await used(client)).toEqual(restarted);
});
