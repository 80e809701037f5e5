/**
 * Verifies the matrix of docs/guide/compatibility-matrix.md: data is transferred from each peer to Skein and from Skein
 * to each peer, by every method, and must arrive unchanged.
 *
 *   npm run test:long -- peer-matrix        MATRIX_ROUNDS (100) rounds of random commands for each cell
 */
import { copyFileSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { PROPERTY_SEED as SEED } from '../../support/property-seed.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import type { ClusterNode } from '../cluster/cluster-node.ts';
import { SLOTS, TestCluster } from '../cluster/test-cluster.ts';
import type { Words } from '../differential/arbitrary-parts.ts';
import { type DataItems, differencesOf } from '../fuzz/data-digests.ts';
import { commandsOf, EXPIRY, PEERS, type Peer, readPeerData } from './peer-data.ts';
import { failOver, follow, makeEmptyMasters, type Side, startSide } from './peer-sides.ts';
import { DATABASES } from './replicated-arbitraries.ts';
import { infoField } from './scripted-master.ts';

const ROUNDS = Number(process.env['MATRIX_ROUNDS'] ?? 2);
const REPLAY = `PROPERTY_SEED=${SEED} MATRIX_ROUNDS=${ROUNDS} npx vitest run test/e2e/replication/peer-matrix`;

const servers = new ServerGroup();
let skein: Side;
/** The commands sent since the servers were last flushed. They are included in failure messages. */
let sent: Words[] = [];
let seed = SEED;

beforeAll(async () => {
  skein = await startSide(servers, SKEIN);
});
afterAll(() => servers.removeAll());

async function writeRound(client: RespClient, peer: Peer, leftOut = ''): Promise<void> {
  const commands = (await commandsOf(peer, seed++)).filter((words) => leftOut === '' || !words.includes(leftOut));
  sent.push(...commands);
  // Send the commands one at a time: Valkey 9.1 can leave the rest of a long pipeline unanswered until more input
  // arrives.
  for (const command of commands) await client.callRaw(command);
}

async function empty(...clients: RespClient[]): Promise<void> {
  sent = [];
  for (const client of clients) await client.must('FLUSHALL');
}

function expectEqual(expected: DataItems, found: DataItems): void {
  expect(expected.size, 'items to compare').toBeGreaterThan(3);
  const [first] = differencesOf(expected, found);
  if (first === undefined) return;
  const history = sent.filter((words) => words.includes(first.key)).map((words) => words.join(' ').slice(0, 200));
  expect.fail(`${first.text}\nafter\n${history.slice(-40).join('\n')}\n${REPLAY}`);
}

async function expectSameData(from: Side, to: Side, peer: Peer): Promise<void> {
  expectEqual(await readPeerData(from.client, peer), await readPeerData(to.client, peer));
}

/** Waits until the replica has applied all of the master's writes, and returns the replica's data. */
async function replicatedData(master: Side, replica: Side, peer: Peer): Promise<DataItems> {
  await master.client.must('SET', 'round', seed);
  const hasAll = async () => (await replica.client.call('GET', 'round')) === String(seed);
  await waitUntil(`the replica has all commands; ${REPLAY}`, hasAll, TIMEOUT_MS, 2);
  return readPeerData(replica.client, peer);
}

async function expectNoErrors({ client, server }: Side): Promise<void> {
  expect(await infoField(client, 'unexpected_error_replies'), server.log().slice(-1500)).toBe('0');
}

function leaveOut(names: RegExp, ...all: DataItems[]): void {
  for (const items of all) for (const name of items.keys()) if (names.test(name)) items.delete(name);
}

/**
 * Consumer group properties that are not compared. Redis and Valkey do not replicate every change to them, so they
 * differ between the two sides after FAILOVER.
 */
const NOT_SENT = /^(consumers|entries-read|deliveries) of group/;

async function expectReplicated(master: Side, replica: Side, peer: Peer): Promise<void> {
  const found = await replicatedData(master, replica, peer);
  const expected = await readPeerData(master.client, peer);
  leaveOut(NOT_SENT, expected, found);
  await expectNoErrors(replica);
  expectEqual(expected, found);
}

/**
 * The transfer methods. Each transfers and compares the data of several rounds. `from` and `to` start as empty masters.
 */
const WAYS: Record<string, (from: Side, to: Side, peer: Peer) => Promise<void>> = {
  async 'RDB file'(from, _to, peer) {
    await skein.client.must('CONFIG', 'SET', 'dump-dialect', peer.dialect);
    // Loading a file requires a new server process, so each file contains two rounds to save starts.
    for (let round = 0; round < ROUNDS; round += 2) {
      await empty(from.client);
      await writeRound(from.client, peer);
      await writeRound(from.client, peer);
      const directory = mkdtempSync(join(from.server.directory, 'copy-'));
      await saveFile(from, join(directory, 'dump.rdb'));
      const started = await startSide(servers, from === skein ? peer.command! : SKEIN, directory);
      await expectSameData(from, started, peer);
      await started.server.remove();
    }
  },

  async DUMP(from, to, peer) {
    await skein.client.must('CONFIG', 'SET', 'dump-dialect', peer.dialect);
    for (let round = 0; round < ROUNDS; round++) {
      await empty(from.client, to.client);
      await writeRound(from.client, peer);
      for (const db of DATABASES) {
        await Promise.all([from.client.must('SELECT', db), to.client.must('SELECT', db)]);
        await Promise.all(((await from.client.must('KEYS', '*')) as string[]).map((key) => copyKey(from, to, key)));
      }
      await expectSameData(from, to, peer);
    }
  },

  async 'full sync'(from, to, peer) {
    for (let round = 0; round < ROUNDS; round++) {
      await empty(from.client);
      await writeRound(from.client, peer);
      await from.client.must('CONFIG', 'SET', 'repl-diskless-sync', round % 2 === 0 ? 'no' : 'yes');
      await follow(from, to);
      await expectSameData(from, to, peer);
      await to.client.must('REPLICAOF', 'NO', 'ONE');
    }
  },

  async stream(from, to, peer) {
    // Add a replica of the peer's own kind as a control. Where the control differs from its master, Skein may differ in
    // the same way, because both received the same replication stream.
    const control = from === skein ? null : await startSide(servers, peer.command!);
    onTestFinished(() => control?.server.remove());
    await Promise.all([follow(from, to), control && follow(from, control)]);
    for (let round = 0; round < ROUNDS; round++) {
      await writeRound(from.client, peer);
      const found = await replicatedData(from, to, peer);
      const expected = await readPeerData(from.client, peer);
      if (control !== null) excuse(expected, found, await replicatedData(from, control, peer));
      // Redis 7.0 does not replicate entries-read, and a Skein replica computes that counter itself.
      if (control !== null && peer.dialect === 'redis-7') leaveOut(/^entries-read of group/, expected, found);
      await expectNoErrors(to);
      expectEqual(expected, found);
    }
    // Check that no additional full sync occurred, since it would have hidden a difference.
    expect(await infoField(from.client, 'sync_full')).toBe(control === null ? '1' : '2');
  },

  async 'FAILOVER there and back'(from, to, peer) {
    await follow(from, to);
    for (let round = 0; round <= ROUNDS; round++) {
      const [master, replica] = round % 2 === 0 ? [from, to] : [to, from];
      await writeRound(master.client, peer);
      await expectReplicated(master, replica, peer);
      if (round < ROUNDS) await failOver(master, replica);
    }
    expect([await infoField(from.client, 'sync_full'), await infoField(to.client, 'sync_full')]).toEqual(['1', '0']);
  },
};

/**
 * Removes from the comparison each item in which Skein (`found`) differs from the master (`expected`) but agrees with
 * the control replica.
 */
function excuse(expected: DataItems, found: DataItems, control: DataItems): void {
  for (const name of new Set([...expected.keys(), ...found.keys()])) {
    const [wanted, had, usual] = [expected, found, control].map((items) => items.get(name)?.digest);
    if (had === wanted || had !== usual) continue;
    expected.delete(name);
    found.delete(name);
  }
}

async function saveFile(from: Side, path: string): Promise<void> {
  if (from === skein) {
    const { code, stderr } = await run('redis-cli', ['-p', String(from.server.port), '--rdb', path]);
    return expect(code, stderr).toBe(0);
  }
  await from.client.must('SAVE');
  copyFileSync(join(from.server.directory, 'dump.rdb'), path);
}

async function copyKey(from: Side, to: Side, name: string): Promise<void> {
  const key = Buffer.from(name, 'latin1');
  const [payload, expiry] = await Promise.all([from.client.must('DUMP', key), from.client.must('PEXPIRETIME', key)]);
  if (payload === null || expiry === -2) return;
  const expiresAt = expiry === -1 ? 0 : String(expiry);
  await to.client.must('RESTORE', key, expiresAt, Buffer.from(String(payload), 'latin1'), 'ABSTTL');
}

/**
 * Migrates the slots that contain keys, and compares the data. MIGRATE sends a relative TTL, so an expiry time may
 * shift by the duration of the transfer.
 */
async function reshard(cluster: TestCluster, from: ClusterNode, to: ClusterNode, peer: Peer): Promise<void> {
  const expected = await readPeerData(from.client, peer, ['0']);
  const keys = [...new Set([...expected.values()].map(({ key }) => key))];
  const slots = new Set(await Promise.all(keys.map((key) => from.must('CLUSTER', 'KEYSLOT', key))));
  const begunMs = Date.now();
  for (const slot of slots) await cluster.moveSlot(Number(slot), from, to);
  const found = await readPeerData(to.client, peer, ['0']);
  for (const [name, item] of found) {
    const before = expected.get(name);
    if (name.startsWith(EXPIRY) && Math.abs(Number(item.digest) - Number(before?.digest)) <= Date.now() - begunMs)
      found.set(name, before!);
  }
  expectEqual(expected, found);
}

for (const peer of PEERS) {
  describe.skipIf(peer.command === null)(peer.name, () => {
    let other: Side;
    beforeAll(async () => {
      other = await startSide(servers, peer.command!);
    });
    afterAll(() => other.server.remove());

    beforeEach(async () => {
      seed = SEED;
      sent = [];
      await makeEmptyMasters(skein, other);
      await skein.client.must('CONFIG', 'SET', 'dump-dialect', 'skein');
    });

    for (const [way, move] of Object.entries(WAYS)) {
      test(`${way} to Skein preserves the data`, () => move(other, skein, peer));
      test(`${way} from Skein preserves the data, with no dialect omissions`, async () => {
        await move(skein, other, peer);
        expect(await infoField(skein.client, 'dialect_omissions')).toBe('0');
      });
    }

    test('resharding to Skein and from Skein preserves the data', async () => {
      const nodes = new ServerGroup();
      onTestFinished(() => nodes.removeAll());
      const cluster = new TestCluster(nodes, { options: { hz: 100, 'cluster-allow-replica-migration': 'no' } });
      const both = await cluster.startNodes([peer.command!, SKEIN]);
      await both[0].must('CLUSTER', 'ADDSLOTSRANGE', 0, SLOTS - 1);
      await cluster.meet();
      await cluster.settled();
      for (let round = 0; round < ROUNDS; round++) {
        const [from, to] = round % 2 === 0 ? both : both.toReversed();
        await empty(from.client, to.client);
        // Skip MSETEX, with which Valkey 9.1 can create keys in slots that it does not own.
        await writeRound(from.client, peer, 'MSETEX');
        await reshard(cluster, from, to, peer);
      }
    });
  });
}
