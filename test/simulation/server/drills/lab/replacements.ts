/** Drills of the operations that write all data to new files: what clients see meanwhile, and a fault at each call. */
import type { Settings } from '../../plan.ts';
import { systemError } from '../../world/disk.ts';
import { type Drill, type Lab, setRules, textOf } from './lab.ts';
import { expectNoLeftovers, FAST, SLOW } from './saves.ts';

/** The keys of each group are in several shards, so a mixture of two data sets has a part of a group. */
const keysOf = (...groups: string[]): string[] =>
  groups.flatMap((group) => [...'abcd'].map((key) => `${group}:${key}`));
const write = (...groups: string[]): string => `MSET ${keysOf(...groups).join(' 1 ')} 1`;

interface Replacement {
  readonly settings: Settings;
  /** A transcript that leaves the groups `before` in the files. */
  readonly prepare: string;
  /** Resolves with true if the server reports that the files have the groups `after`. */
  run(lab: Lab): Promise<boolean>;
  readonly before: string[];
  readonly after: string[];
  /** True if the first sync fails, which starts the operation. */
  readonly followsFailedSync?: boolean;
}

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

/** Runs an operation with one fault, at its call number `call` or soon after. Returns false if it has no such call. */
async function attempt(lab: Lab, name: string, fault: string, call: number): Promise<boolean> {
  const { machine } = lab;
  const { settings, prepare, run, before, after, followsFailedSync } = REPLACEMENTS[name];
  lab.disk.remove('/data');
  lab.disk.syncAll();
  await lab.start({ appendonly: 'yes', 'durability-rule': '', ...settings });
  await lab.play(prepare);
  await lab.call('WAITAOF 1 0 0');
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
  let outcomes = (await run(lab)) ? [after] : [before, after];
  machine.beforeChange = () => {};
  machine.syncFailureChance = 0;
  if (machine.process !== null) outcomes = (await expectRecovery(lab, before, after)) ?? outcomes;
  if (fault !== 'kill') machine.losePower();
  else lab.kill();
  lab.takeLog('# …');
  await lab.start({ appendonly: 'yes', 'durability-rule': '' });
  const keys = String(((await lab.call('KEYS *')) as string[]).sort());
  const isWhole = outcomes.some((groups) => String(keysOf(...groups).sort()) === keys);
  lab.require(isWhole, `${name} with a ${fault} at call ${call} leaves the keys ${keys}`);
  lab.require(lab.paths(/\.making/).length === 0, `${name} with a ${fault} at call ${call} leaves temporary files`);
  lab.kill();
  lab.takeLog('# …');
  return hasStruck;
}

/**
 * A server that has survived the fault must accept writes again, and report the size of its files. If its AOF is on,
 * returns the only outcome that its rules allow.
 */
async function expectRecovery(lab: Lab, before: string[], after: string[]): Promise<string[][] | null> {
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
  return [textOf(await lab.call('CONFIG GET durability-rule')).includes('new:*') ? before : after];
}

/** Each seed takes every STRIDE-th call, from a random one on. */
const STRIDE = 20;

function underEachFault(...names: string[]): Drill {
  return async (lab, choice) => {
    lab.server.settings = { ...lab.server.settings, shards: '2', appendfsync: 'everysec' };
    for (const name of names)
      for (const fault of Object.keys(FAULTS))
        for (let call = choice.between(1, STRIDE); await attempt(lab, name, fault, call);) call += STRIDE;
  };
}

export const REPLACEMENT_DRILLS: Record<string, Drill> = {
  'rewrites and reloads meet each fault': underEachFault(...Object.keys(REPLACEMENTS).slice(0, 3)),
  'new data sets meet each fault': underEachFault(...Object.keys(REPLACEMENTS).slice(3)),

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
