/**
 * Runs kill -9 at each phase of a record (staged, published, half written, written, synced, durable, acknowledged),
 * during recovery, and at each phase of a journal rewrite. The server kills itself the n-th time it passes a planted
 * point. Each start recovers from the previous crash and is then killed itself, so one data set goes through all
 * phases.
 *
 *   CRASH_PASSAGES=1000 npx vitest run test/e2e/crash/journal-phases      every passage, until a run is not killed
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { ConnectionLost } from '../../support/resp-client.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { ACKNOWLEDGED, checkRecovered } from './crash-check.ts';
import { type ClientHistory, type KeyValues, readBack, runLoad } from './crash-load.ts';
import { describeSkein } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const MAX_PASSAGES = Number(process.env['CRASH_PASSAGES'] ?? 0);
const SEED = seedOf('CRASH_SEED');
const CLIENTS = 3;
const SHARDS = 2;
const JOURNAL = 'src/storage/journal/journal.ts';
const DRAIN = 'src/storage/journal/batch-writer.ts';
const JOINT_FLUSH = 'src/storage/journal/joint-flush.ts';
const SYNC_ROUND = 'src/storage/journal/group-commit.ts';
const OUTBOX = 'src/server/net/outbox.ts';

interface Phase {
  readonly name: string;
  readonly file: string;
  /** The source text to replace. It must occur exactly once in the file. */
  readonly text: string;
  /** The replacement, in which KILL ends the process the n-th time that one thread passes it. */
  readonly replacement: string;
}

const KILL =
  '{ if ((globalThis.passages = (globalThis.passages ?? 0) + 1) === N) process.kill(process.pid, "SIGKILL"); }';
const before = (text: string) => `${KILL} ${text}`;
const phase = (name: string, file: string, text: string, replacement = before(text)): Phase => ({
  name,
  file,
  text,
  replacement,
});

const PHASES: readonly Phase[] = [
  phase('a unit is staged, not published', JOURNAL, 'i32[words.db] = this.db;'),
  phase(
    'one part of a transaction is published',
    JOURNAL,
    'for (let i = 0; i < count; i++) journals[i].publishPart(epoch, count > 1);',
    `for (let i = 0; i < count; i++) { journals[i].publishPart(epoch, count > 1); if (i === 0) ${KILL} }`,
  ),
  phase('published, not written', DRAIN, 'const { start, end } = this;'),
  phase(
    'half written',
    DRAIN,
    'writeFully(files, fd, small, bytes, fileBytes);',
    `writeFully(files, fd, small, globalThis.passages + 1 === N ? bytes >> 1 : bytes, fileBytes); ${KILL}`,
  ),
  phase('written, position not yet published', DRAIN, 'words.storeWritten(this.end);'),
  phase(
    'a joint flush has written one file',
    JOINT_FLUSH,
    'waits?.endWrite(writer.words);',
    `if (i32[GLOBAL.flushUnfinished] > 1) ${KILL} waits?.endWrite(writer.words);`,
  ),
  phase('written, not synced', SYNC_ROUND, 'const failed = this.lanes.sync('),
  phase(
    'synced, not yet marked durable',
    SYNC_ROUND,
    'for (const shard of dirty) this.publish(shard, isLogged);',
    `if (dirty.length > 0) ${KILL} for (const shard of dirty) this.publish(shard, isLogged);`,
  ),
  phase('some shards are marked durable', SYNC_ROUND, 'words.storePosition(words.durable, this.cut[shard]);'),
  phase(
    'durable, waiting threads not yet woken',
    SYNC_ROUND,
    'for (const shard of dirty) this.publish(shard, isLogged);',
    `for (const shard of dirty) this.publish(shard, isLogged); if (dirty.length > 0) ${KILL}`,
  ),
  phase(
    'a reply is sent',
    OUTBOX,
    'if (sink.heldOutputs.length > 0 || !this.mayLeave(wrote, positions)) this.hold(list[i]);',
    // Only the reply to a write counts, because the reads of the preceding check take the same path.
    `if (wrote) ${KILL} if (sink.heldOutputs.length > 0 || !this.mayLeave(wrote, positions)) this.hold(list[i]);`,
  ),
  phase('a held reply is sent', OUTBOX, 'if (!sink.closed) sink.send(bytes, 0, bytes.length);'),
];

const RECOVERY = 'src/storage/files/recovery.ts';
const RECOVERY_PHASES: readonly Phase[] = [
  phase('the cut is known, nothing is truncated', RECOVERY, 'keep(fd, lastIndex, emptied ? 0 : at.end);'),
  phase('a file is truncated, not synced', RECOVERY, 'files.syncData(fd);\n  return {'),
];

const REWRITE = 'src/server/persistence/journal-rewrite.ts';
const ROTATION = 'src/storage/journal/journal-control.ts';
const REWRITE_PHASES: readonly Phase[] = [
  phase('increments are prepared', REWRITE, 'plan.fd = this.blocking(() => prepareIncrement(order));'),
  phase(
    'everything is written, no increment is begun',
    ROTATION,
    'for (const head of heads) made.push(begin(made.length, head));',
  ),
  phase('increments are used, nothing is synced', REWRITE, 'const newFds = this.plans.map(({ fd }) => fd);'),
  phase(
    'some increments are named',
    ROTATION,
    'for (; rotated < made.length; rotated++) name(rotated);',
    `for (; rotated < made.length; rotated++) { ${KILL} name(rotated); }`,
  ),
  phase(
    'increments are named, not used',
    ROTATION,
    'for (let shard = 0; shard < rotated; shard++) switchFile(this.words[shard], made[shard]);',
  ),
  phase('increments are used and synced', REWRITE, 'control.endRotation(errno === 0 ? heads : null);'),
  phase('half a base is written', 'src/storage/files/rdb/rdb-output.ts', 'this.out.byte(RDB_OPCODE.eof);'),
  phase('bases are written, no manifest names them', REWRITE, 'await snapshots.whileRunning(() => this.finish());'),
  phase(
    'some shards have their new base',
    REWRITE,
    'this.blocking(() => this.renameManifest(plan));',
    `{ ${KILL} this.blocking(() => this.renameManifest(plan)); }`,
  ),
  phase(
    'old files are removed',
    REWRITE,
    'await this.removeObsoleteFiles(shard);',
    `{ ${KILL} await this.removeObsoleteFiles(shard); }`,
  ),
];

function killsAt({ file, text, replacement }: Phase, passage: number): Plant {
  return { file, text, replacement: replacement.replaceAll('=== N', `=== ${passage}`) };
}

describeSkein(`kill at each phase (seed ${SEED})`, () => {
  const servers = new ServerGroup();
  const directory = mkdtempSync(join(tmpdir(), 'skein-phases-'));
  afterAll(async () => {
    await servers.removeAll();
    rmSync(directory, { recursive: true, force: true });
  });
  let histories: ClientHistory[] = [];
  let contents: KeyValues[] = [];
  let runs = 0;

  function options(plants: readonly Plant[]): StartOptions {
    const appendfsync = runs % 2 === 0 ? 'always' : 'everysec';
    const skeinOptions = { workers: 1 + (runs % 3), shards: SHARDS };
    return { directory, options: { appendonly: 'yes', appendfsync }, skeinOptions, ...planted(plants) };
  }

  async function check(server: ServerProcess): Promise<void> {
    contents = await readBack(server, CLIENTS);
    const latest = histories;
    histories = []; // Data that one phase loses must not fail the next phase too.
    for (const history of latest) {
      checkRecovered(history, contents[history.client], { shards: SHARDS, durable: () => ACKNOWLEDGED(history) });
    }
  }

  /** Sends BGREWRITEAOF repeatedly until the server dies or `stop` returns true. */
  async function keepRewriting(server: ServerProcess, stop: () => boolean): Promise<void> {
    const client = await server.connect();
    try {
      while (!stop()) await client.call('BGREWRITEAOF');
    } catch (error) {
      if (!(error instanceof ConnectionLost)) throw error;
    }
    client.close();
  }

  /**
   * Recovers the data, then runs a load until it finishes or the plant kills the server. Returns true if the plant was
   * hit.
   */
  async function crashAt(plants: readonly Plant[], rewriting = false): Promise<boolean> {
    const server = servers.add(await ServerProcess.start(options(plants)));
    await check(server);
    runs++;
    let loaded = false;
    const rewriter = rewriting ? keepRewriting(server, () => loaded) : Promise.resolve();
    const load = { clients: CLIENTS, seed: SEED + runs, pipelines: rewriting ? 250 : 25, maxDepth: 8 };
    histories = await runLoad(server, load, contents);
    loaded = true;
    await rewriter;
    const hit = histories.some((history) => history.ackedAtMs.length < history.commands.length);
    if (hit) recordFaults('kills at a planted place');
    if (hit) await server.exit();
    else await server.kill();
    return hit;
  }

  test.each(PHASES)('the data is recovered after a kill at: $name', async (where) => {
    if (MAX_PASSAGES === 0) {
      // Not every point is reached under each policy, so the next try uses the other one.
      for (let tries = 0; !(await crashAt([killsAt(where, 1 + ((SEED + tries) % 5))])); tries++) {
        expect(tries, 'not passed under any policy').toBeLessThan(3);
      }
      return;
    }
    // The policies alternate and not every phase is reached under each, so the loop ends after two misses in a row.
    let hits = 0;
    for (let passage = 1, misses = 0; passage <= MAX_PASSAGES && misses < 2; passage++) {
      if (await crashAt([killsAt(where, passage)])) {
        hits++;
        misses = 0;
      } else misses++;
    }
    expect(hits).toBeGreaterThan(0);
  });

  test.each(REWRITE_PHASES)('the data is recovered after a kill in a rewrite: $name', async (where) => {
    const passages = MAX_PASSAGES === 0 ? [1 + (SEED % 2)] : [1, 2];
    const hits: boolean[] = [];
    for (const passage of passages) hits.push(await crashAt([killsAt(where, passage)], true));
    if (!hits.includes(true)) hits.push(await crashAt([killsAt(where, 1)], true));
    expect(hits).toContain(true);
    // The first start of the next test checks the recovered data.
    if (MAX_PASSAGES === 0) return;
    const server = servers.add(await ServerProcess.start(options([])));
    await check(server);
    await server.kill();
  });

  test.each(RECOVERY_PHASES)('the data is recovered after a kill during recovery: $name', async (where) => {
    const torn = PHASES.find(({ name }) => name === 'half written')!;
    const passages = MAX_PASSAGES === 0 ? [1 + (SEED % SHARDS)] : [1, SHARDS];
    for (const passage of passages) {
      await crashAt([killsAt(torn, 3)]);
      const victim = servers.add(await ServerProcess.spawn(options([killsAt(where, passage)])));
      expect((await victim.exit()).signal).toBe('SIGKILL');
      recordFaults('kills at a planted place');
    }
    const server = servers.add(await ServerProcess.start(options([])));
    await check(server);
    await server.kill();
  });
});
