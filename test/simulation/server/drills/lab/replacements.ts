/** Drills of the operations that write all data to new files: what clients see meanwhile, and a fault at each call. */
import type { Settings } from '../../plan.ts';
import { callAll } from '../../workload/connection.ts';
import { systemError } from '../../world/disk.ts';
import { OWN_IP } from '../bench.ts';
import { MASTER_PORT, offerSnapshot } from '../scripted-master.ts';
import { frames } from '../wire.ts';
import { commandsOf, type Drill, type Lab, setRules, textOf } from './lab.ts';
import { expectNoLeftovers, FAST, SLOW } from './saves.ts';

/** The keys of each group are in several shards, so a mixture of two data sets has a part of a group. */
const keysOf = (...groups: string[]): string[] =>
  groups.flatMap((group) => [...'abcd'].map((key) => `${group}:${key}`));
const write = (...groups: string[]): string => `MSET ${keysOf(...groups).join(' 1 ')} 1`;

interface Replacement {
  readonly settings: Settings;
  /** A transcript that leaves the groups `before` in the files. */
  readonly prepare: string;
  /** Makes this an operation of the next start. It runs after `prepare`, when the process has been killed. */
  beforeStart?(lab: Lab): void;
  /** Resolves with true if the server reports that the files have the groups `after`. */
  run(lab: Lab): Promise<boolean>;
  readonly before: string[];
  readonly after: string[];
  /** True if the first sync fails, which starts the operation. */
  readonly followsFailedSync?: boolean;
  /** A command and its reply, which show that a surviving server has given the operation up. */
  readonly givenUp?: readonly [command: string, reply: string];
  /** True if the server accepts no writes from clients, and the counters therefore stay at 0. */
  readonly isReadOnly?: boolean;
}

/** How many increments of the counters a client has sent, and how many the server has confirmed in each way. */
interface Increments {
  sent: number;
  acknowledged: number;
  durable: number;
}

const COUNTERS = keysOf('count');
const INCREMENT = commandsOf(`MULTI; INCR ${COUNTERS.join('; INCR ')}; EXEC; WAITAOF 1 0 3`);
const MAX_INCREMENTS = 10;
const REPLY_TIMEOUT_MS = 5000;
const REDIS_AOF = '/data/appendonlydir/appendonly.aof';

const WITH_STALE_FILES = `${write('old')}; CONFIG SET appendonly no; FLUSHALL; ${write('new')}`;
const IDLE = 'aof_rewrite_in_progress:0';

/** Returns the reply, or null if the process ends first. */
async function callUnlessEnded(lab: Lab, command: string): Promise<string | null> {
  const reply = await lab.run.call(
    lab.server,
    ...(command.match(/"[^"]*"|\S+/g) ?? []).map((word) => word.replaceAll('"', '')),
  );
  return reply === null ? null : textOf(reply);
}

/** Polls until INFO has a field. Resolves with its text, or with null if the process ends first. */
async function awaitInfo(lab: Lab, field: string): Promise<string | null> {
  let info = null as string | null;
  await lab.until(field, async () => {
    info = lab.machine.process === null ? null : await callUnlessEnded(lab, 'INFO persistence');
    return info === null || info.includes(field) ? null : info;
  });
  return info;
}

const replying = (command: string) => async (lab: Lab) => (await callUnlessEnded(lab, command)) === 'OK';

async function rewrite(lab: Lab): Promise<boolean> {
  await callUnlessEnded(lab, 'BGREWRITEAOF');
  return (await awaitInfo(lab, IDLE))?.includes('aof_rewrites:1') === true;
}

/** A start may be refused because of the fault. */
const starting = (change: Settings) => async (lab: Lab) => {
  await lab.tryStart(change);
  return false;
};

function writeRedisAof(lab: Lab): void {
  lab.write(`${REDIS_AOF}.manifest`, 'file appendonly.aof.1.incr.aof seq 1 type i\n');
  lab.write(`${REDIS_AOF}.1.incr.aof`, frames(write('new')));
}

/** Follows a master for one full synchronization. The promotion then ends the retries. */
async function fullSync(lab: Lab): Promise<boolean> {
  const master = offerSnapshot(lab.run.network, keysOf('new'));
  await callUnlessEnded(lab, `REPLICAOF ${OWN_IP} ${MASTER_PORT}`);
  await lab.until('the end of the sync', () => (lab.machine.process === null || master.hasEnded() ? null : 'none'));
  const isUp = (await callUnlessEnded(lab, 'INFO replication'))?.includes('master_link_status:up') === true;
  await callUnlessEnded(lab, 'REPLICAOF NO ONE');
  master.close();
  // The link also comes up if the new data is in use, but its files have failed.
  return isUp && !lab.takeLog('# MASTER <-> REPLICA sync: The new data is in use, but…');
}

const REPLACEMENTS: Record<string, Replacement> = {
  'a rewrite': { settings: {}, prepare: write('old'), run: rewrite, before: ['old'], after: ['old'] },
  'a rewrite without the AOF': {
    settings: {},
    prepare: WITH_STALE_FILES,
    run: rewrite,
    before: ['old'],
    after: ['new'],
  },
  'a reload without the AOF': {
    settings: {},
    prepare: WITH_STALE_FILES,
    run: replying('DEBUG RELOAD'),
    before: ['old'],
    after: ['old'],
  },
  'turning the AOF on': {
    settings: {},
    prepare: WITH_STALE_FILES,
    run: replying('CONFIG SET appendonly yes'),
    before: ['old'],
    after: ['new'],
  },
  'a change of the rules': {
    settings: { 'durability-rule': 'new:* none' },
    prepare: write('old', 'new', 'both'),
    run: replying(setRules('durability', 'old:* none')),
    before: ['old', 'both'],
    after: ['new', 'both'],
    givenUp: ['CONFIG GET durability-rule', '[durability-rule new:* none]'],
  },
  'a renewal': {
    settings: {},
    prepare: write('old'),
    async run(lab) {
      await callUnlessEnded(lab, 'SET old:a 2');
      await callUnlessEnded(lab, 'WAITAOF 1 0 5');
      return (await awaitInfo(lab, 'aof_last_write_status:ok')) !== null;
    },
    before: ['old'],
    after: ['old'],
    followsFailedSync: true,
  },
  'a full sync': {
    settings: {},
    prepare: write('old'),
    run: fullSync,
    before: ['old'],
    after: ['new'],
    givenUp: ['EXISTS new:a', '0'],
    isReadOnly: true,
  },
  'an import': {
    settings: { 'changed-redis-files': 'load' },
    prepare: write('old'),
    beforeStart: writeRedisAof,
    run: starting({}),
    // The next start repeats an import that has failed.
    before: ['new'],
    after: ['new'],
    isReadOnly: true,
  },
  'a change of the rules at the start': {
    settings: {},
    prepare: write('old', 'both'),
    beforeStart() {},
    run: starting({ 'durability-rule': 'old:* none' }),
    before: ['old', 'both'],
    after: ['both'],
    isReadOnly: true,
  },
};

/** Each function runs before a call that changes the disk, and returns false if its fault does not apply to it. */
const FAULTS: Record<string, (lab: Lab, syscall: string) => boolean> = {
  kill(lab) {
    lab.kill();
    return true;
  },
  'power loss'(lab) {
    lab.machine.losePower();
    return true;
  },
  'failed sync'(lab, syscall) {
    if (syscall.includes('sync')) lab.machine.syncFailureChance = 1;
    return syscall.includes('sync');
  },
  'failed call'(_, syscall) {
    if (syscall.includes('sync')) return false;
    throw systemError('ENOSPC', syscall);
  },
};

/** Increments the counters, which are in several shards, in transactions until `isDone`. Any of them may be refused. */
async function keepWriting(lab: Lab, isDone: () => boolean): Promise<Increments> {
  const counts = { sent: 0, acknowledged: 0, durable: 0 };
  for (let i = 0; i < MAX_INCREMENTS && !isDone(); i++) {
    const replies = await callAll(lab.run, lab.server.ip, INCREMENT, REPLY_TIMEOUT_MS);
    if (replies === null) return { ...counts, sent: counts.sent + 1 };
    if (Array.isArray(replies.at(-2))) counts.acknowledged = ++counts.sent;
    if (textOf(replies.at(-1)!) === '[1 0]') counts.durable = counts.acknowledged;
    await lab.run.loop.pause(i);
  }
  return counts;
}

async function expectCounters(lab: Lab, what: string, min: number, max: number): Promise<void> {
  const values = ((await lab.call(`MGET ${COUNTERS.join(' ')}`)) as (string | null)[]).map(Number);
  const areRight = values.every((value) => value === values[0] && value >= min && value <= max);
  lab.require(areRight, `${what} leaves the counters ${values} instead of equal ones from ${min} to ${max}`);
}

/** Runs an operation with one fault, at its call number `call` or soon after. Returns false if it has no such call. */
async function attempt(lab: Lab, name: string, fault: string, call: number): Promise<boolean> {
  const { machine } = lab;
  const replacement = REPLACEMENTS[name];
  const { settings, prepare, beforeStart, run, before, after, followsFailedSync, isReadOnly = false } = replacement;
  const what = `${name} with a ${fault} at call ${call}`;
  lab.disk.remove('/data');
  lab.disk.syncAll();
  await lab.start({ appendonly: 'yes', 'durability-rule': '', ...settings });
  await lab.play(prepare);
  await lab.call('WAITAOF 1 0 0');
  if (beforeStart !== undefined) {
    lab.kill();
    beforeStart(lab);
  }
  let calls = followsFailedSync ? -1 : 0;
  let hasStruck = false;
  machine.beforeChange = (syscall) => {
    machine.syncFailureChance = 0;
    if (calls < 0) calls += Number(FAULTS['failed sync'](lab, syscall));
    else if (!hasStruck && ++calls >= call) {
      hasStruck = true; // The fault may throw.
      hasStruck = FAULTS[fault](lab, syscall);
    }
  };
  let isDone = isReadOnly;
  const writing = keepWriting(lab, () => isDone);
  let outcomes = (await run(lab)) ? [after] : [before, after];
  isDone = true;
  const counts = await writing;
  machine.beforeChange = () => {};
  machine.syncFailureChance = 0;
  if (machine.process !== null) {
    await expectCounters(lab, what, counts.acknowledged, counts.sent);
    const groups = await expectRecovery(lab, replacement);
    if (groups !== null) [outcomes, counts.durable] = [[groups], counts.acknowledged];
  }
  if (fault !== 'kill') machine.losePower();
  else lab.kill();
  lab.takeLog('# …');
  await lab.start({ appendonly: 'yes', 'durability-rule': '' });
  const keys = String(((await lab.call('KEYS *')) as string[]).filter((key) => !COUNTERS.includes(key)).sort());
  const isWhole = outcomes.some((groups) => String(keysOf(...groups).sort()) === keys);
  lab.require(isWhole, `${what} leaves the keys ${keys}`);
  await expectCounters(lab, what, counts.durable, counts.sent);
  lab.require(lab.paths(/\.making/).length === 0, `${what} leaves temporary files`);
  lab.kill();
  lab.takeLog('# …');
  return calls >= call;
}

/**
 * A server that has survived the fault must accept writes again, and report the size of its files. If its AOF is on,
 * returns the groups that its files must have.
 */
async function expectRecovery(lab: Lab, { before, after, givenUp }: Replacement): Promise<string[] | null> {
  await lab.play('INFO ⇒ aof_last_write_status:ok\nSET probe 1; DEL probe → OK; 1');
  const { aof_enabled, aof_current_size } = await lab.info();
  await lab.play(`CONFIG GET appendonly → [appendonly ${aof_enabled === '1' ? 'yes' : 'no'}]`);
  if (aof_enabled === '0') return null;
  const isListed = (path: string): boolean =>
    lab.read(path.replace(/[^/]*$/, 'appendonly.aof.manifest')).includes(`${path.split('/').at(-1)} `);
  const files = lab.paths(/appendonlydir\/shard-\d+\/.*(aof|rdb)$/).filter(isListed);
  const bytes = files.reduce((sum, path) => sum + lab.read(path).length, 0);
  lab.require(Number(aof_current_size) === bytes, `aof_current_size is ${aof_current_size} instead of ${bytes}`);
  await lab.play('WAITAOF 1 0 0 → [1 0]');
  return givenUp !== undefined && textOf(await lab.call(givenUp[0])) === givenUp[1] ? before : after;
}

/** Each seed takes every STRIDE-th call, from a random one on, and the faults in turn. */
const STRIDE = 10;

function underEachFault(...names: string[]): Drill {
  return async (lab, choice) => {
    lab.server.settings = { ...lab.server.settings, shards: '2', appendfsync: 'everysec' };
    const faults = Object.keys(FAULTS);
    let turn = choice.between(1, faults.length);
    for (const name of names)
      for (let call = choice.between(1, STRIDE); await attempt(lab, name, faults[turn++ % faults.length], call);)
        call += STRIDE;
  };
}

export const REPLACEMENT_DRILLS: Record<string, Drill> = {
  'rewrites and reloads meet each fault': underEachFault(...Object.keys(REPLACEMENTS).slice(0, 3)),
  'new data sets meet each fault': underEachFault(...Object.keys(REPLACEMENTS).slice(3, 6)),
  'full syncs and starts meet each fault': underEachFault(...Object.keys(REPLACEMENTS).slice(6)),

  async 'clients are served while the AOF is turned on'(lab, choice) {
    await lab.start({ appendfsync: 'always' });
    await lab.fill('a');
    await lab.play(`
      ${SLOW}
      b: CONFIG SET appendonly yes → later
      INFO ⇒ aof_enabled:1 aof_rewrite_in_progress:1
      RPUSH l:a0 b; GET s:a0 → 3; …
      WAITAOF 1 0 0; WAITAOF 0 0 0 → -ERR …appendonly is disabled.; [0 0]`);
    if (choice.chance(0.5)) {
      lab.disk.freeBytes = 0;
      await lab.play(`
        SET big ${'x'.repeat(9000)} → …
        b: → -ERR…the AOF cannot be written: no space left…
        RPUSH l:a0 c; CONFIG GET appendonly → 4; [appendonly no]`);
      lab.disk.freeBytes = Number.POSITIVE_INFINITY;
      await expectNoLeftovers(lab);
      await lab.play('b: CONFIG SET appendonly yes → later');
    }
    await lab.play(`
      ${FAST}
      b: → OK
      INFO → aof_rewrite_in_progress:0 aof_last_bgrewrite_status:ok`);
    lab.takeLog('# …');
    await expectNoLeftovers(lab);
    await lab.expectDurable({ appendonly: 'yes' });
    await lab.play(`
      CONFIG SET appendonly no; ${SLOW}
      b: CONFIG SET appendonly yes → later`);
    await lab.shutDown('SHUTDOWN FORCE');
    await lab.play('LOG → # Background AOF rewrite failed: it was stopped');
    lab.require(lab.paths(/\.making/).length === 0, 'the shutdown has left temporary files');
  },

  async 'writes and expiry wait for new files'(lab) {
    await lab.start({ appendonly: 'yes', appendfsync: 'everysec' });
    await lab.fill('a');
    await lab.play(`
      ${SLOW}; ${setRules('durability', 's:* everysec')}
      b: ${setRules('durability', 's:* everysec h:* none')} → later
      INFO ⇒ aof_rewrite_in_progress:1 current_save_keys_total:11
      c: RPUSH l:a0 b → later
      LLEN l:a0; ${FAST} → 2; OK
      b: → OK
      c: → 3
      ${SLOW}; ${setRules('durability', 's:* always h:* none')}; ${setRules('durability', 's:* everysec h:* none')}
      RPUSH brief old; PEXPIRE brief 2000`);
    lab.machine.syncFailureChance = 1;
    await lab.play('WAITAOF 1 0 5\nINFO ⇒ aof_last_write_status:err');
    lab.machine.syncFailureChance = 0;
    // The key expires after the snapshot point of the renewal. Its deletion must reach the new files.
    await lab.play(`
      WAIT 2100
      EXISTS brief; ${FAST} → 0; OK
      RPUSH brief new ⇒ 1
      WAITAOF 1 0 0`);
    lab.kill();
    lab.takeLog('# …');
    await lab.start({ 'durability-rule': 'z:* none' });
    await lab.play('LRANGE brief 0 -1; EXISTS h:a0 → [new]; 0');
    // This start has removed the keys of its rule from the files.
    lab.kill();
    await lab.start({ 'durability-rule': '' });
    await lab.play('EXISTS z:a0; LLEN l:a0 → 0; 3');
  },
};
