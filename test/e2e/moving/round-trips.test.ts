/**
 * Runs `skein migrate` into Skein and back while a client writes. Each migration is killed and restarted. The target
 * must then contain every acknowledged write and the same data as the source. Setting MIGRATE_KEYS selects the long
 * run: that many keys, all peers, and an additional kill while the source is paused.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { fillForMove, PEER_PROGRAMS, PEERS, REDIS_7, REDIS_8, stateOf, urlOf, VALKEY, Writer } from './moved-data.ts';

const IS_LONG = process.env['MIGRATE_KEYS'] !== undefined;
const KEYS = Number(process.env['MIGRATE_KEYS'] ?? 2500);
const RUN_MS = 600_000;

const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

/** Runs `skein migrate` until it exits, or kills it as soon as `isTime` returns true for the output so far. */
async function migrate(args: string[], isTime: (text: string) => boolean | Promise<boolean> = () => false) {
  const child = spawn(SKEIN.program, [...SKEIN.args, 'migrate', ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
  const closed = once(child, 'close');
  let text = '';
  for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (text += chunk));
  try {
    await waitUntil('skein migrate', async () => child.exitCode !== null || (await isTime(text)), RUN_MS, 20);
  } finally {
    child.kill('SIGKILL');
  }
  await closed;
  return { code: child.exitCode, text };
}

interface Move {
  readonly source: ServerProcess;
  readonly target: ServerProcess;
  /** The URLs for --from and --to. For a Raft group, the URL is that of a follower. */
  readonly urls: [string, string];
  readonly method: 'replica' | 'scan';
  readonly hasFieldExpiry: boolean;
}

async function killAndRepeat({ source, target, urls: [from, to], method, hasFieldExpiry }: Move): Promise<void> {
  const args = ['--from', from, '--to', to];
  const again = [...args, '--hand-over', ...(method === 'scan' ? ['--replace'] : [])];
  const writer = await Writer.start(source, hasFieldExpiry);
  const keysBefore = Number(await ask(target, 'DBSIZE'));
  const isCopying = async (): Promise<boolean> => {
    if (method === 'replica') return /master_sync_in_progress:1|link_status:up/.test(String(await ask(target, 'INFO')));
    const keys = Number(await ask(target, 'DBSIZE'));
    return keys > KEYS / 10 && keys !== keysBefore;
  };
  const first = await migrate([...args, ...(keysBefore > 0 ? ['--replace'] : [])], isCopying);
  expect(IS_LONG ? [null] : [null, 0], first.text).toContain(first.code);
  if (IS_LONG && method === 'scan') {
    const isPaused = async (text: string) =>
      text.includes('Pausing') && /blocked_clients:1|paused_actions:write/.test(String(await ask(source, 'INFO')));
    const second = await migrate(again, isPaused);
    expect(second.code, second.text).toBe(null);
  }
  await writer.progress();

  const { code, text } = await migrate(again);
  expect(code, text).toBe(0);
  expect(text).toMatch(new RegExp(`Method\\n  ${method}[^]*Handed over`));
  if (IS_LONG) console.log(text);
  const [original, copy] = await Promise.all([source, target].map((server) => stateOf(server, hasFieldExpiry)));
  expect(copy).toEqual(original);
  // The counts match exactly, because the writer's next transaction is still blocked on the paused source.
  expect(await ask(target, 'GET', 'hot:count')).toBe(String(writer.acknowledged));
  expect(await ask(source, 'DBSIZE')).toBeGreaterThan(KEYS - writer.acknowledged);
  expect(await ask(target, 'SET', 'written at the target', to)).toBe('OK');
  await writer.close();
}

async function startGroup(): Promise<{ leader: ServerProcess; followerUrl: string }> {
  const members = await group.start(IS_LONG ? 3 : 2, { 'raft-election-timeout': 10_000 });
  const leader = await group.leader();
  return { leader, followerUrl: urlOf(members.find((member) => member !== leader)!) };
}

describeWith(PEER_PROGRAMS, 'skein migrate', () => {
  test.each(IS_LONG ? PEERS : [REDIS_7, VALKEY])(
    'moves all data by replication from $name and back',
    async ({ command, hasFieldExpiry }) => {
      const [peer, own] = await Promise.all([
        servers.start({ command }),
        servers.start({ command: SKEIN, options: { appendonly: 'yes', workers: 2 } }),
      ]);
      await fillForMove(peer, KEYS, hasFieldExpiry);
      const how = { method: 'replica', hasFieldExpiry } as const;
      await killAndRepeat({ source: peer, target: own, urls: [urlOf(peer), urlOf(own)], ...how });
      await killAndRepeat({ source: own, target: peer, urls: [urlOf(own), urlOf(peer)], ...how });
    },
  );

  test.each(IS_LONG ? PEERS : [REDIS_8])(
    'moves all data by SCAN from $name into a Raft group',
    async ({ command, hasFieldExpiry }) => {
      const [peer, { leader, followerUrl }] = await Promise.all([servers.start({ command }), startGroup()]);
      await fillForMove(peer, KEYS, hasFieldExpiry);
      await killAndRepeat({
        source: peer,
        target: leader,
        urls: [urlOf(peer), followerUrl],
        method: 'scan',
        hasFieldExpiry,
      });
    },
  );

  test.each(IS_LONG ? PEERS : [VALKEY])('moves a Raft group by SCAN to $name', async ({ command, hasFieldExpiry }) => {
    const [peer, { leader, followerUrl }] = await Promise.all([servers.start({ command }), startGroup()]);
    await fillForMove(leader, KEYS, hasFieldExpiry);
    // Put the target in the state in which an earlier migration leaves its source: with old data and paused writes.
    await ask(peer, 'SET', 'old', 1);
    await ask(peer, 'CLIENT', 'PAUSE', RUN_MS, 'WRITE');
    await killAndRepeat({
      source: leader,
      target: peer,
      urls: [followerUrl, urlOf(peer)],
      method: 'scan',
      hasFieldExpiry,
    });
  });
});
