/** Drills of saves, rewrites and reloads on a disk that works. */
import { EPOCH_MS } from '../../world/machine.ts';
import { type Drill, type Lab, setRules } from './lab.ts';

export const LIBRARY = `"#!lua name=lab¶redis.register_function('answer', function() return 42 end)"`;
const IDLE = 'rdb_bgsave_in_progress:0 aof_rewrite_in_progress:0 aof_rewrite_scheduled:0';
const REWRITE = 'BGREWRITEAOF → Background append only file rewriting started';
/** A snapshot then lasts until the delay is removed. */
export const SLOW = 'CONFIG SET rdb-key-save-delay 60000000';
export const FAST = 'CONFIG SET rdb-key-save-delay 0';

function bytesOf(lab: Lab, pattern: RegExp): number {
  return lab.paths(pattern).reduce((sum, path) => sum + lab.read(path).length, 0);
}

export async function expectNoLeftovers(lab: Lab): Promise<void> {
  const left = lab.paths(/temp-|\.making|\.reload/);
  lab.require(left.length === 0, `files are left: ${left}`);
  // A replaced file is closed in the thread pool, because freeing its blocks can take long.
  await lab.until('the files to be closed', () => {
    const open = [...lab.server.life.process.descriptors.values()];
    return open.some((file) => file.links === 0 || file.descriptors > 1) ? 'one that is open twice, or removed' : null;
  });
}

export const SAVE_DRILLS: Record<string, Drill> = {
  async 'save points'(lab, choice) {
    const changes = choice.between(2, 5);
    await lab.start({ save: `9999 1 1 ${changes}` });
    await lab.play(`
      ${'INCR a;'.repeat(changes - 1)} GET a; DEL missing
      WAIT 1300
      INFO → rdb_saves:0 rdb_changes_since_last_save:${changes - 1} rdb_last_bgsave_time_sec:-1
      INCR a
      INFO ⇒ rdb_saves:1 rdb_changes_since_last_save:0 rdb_last_bgsave_time_sec:0 rdb_current_bgsave_time_sec:-1
      LOG → * ${changes} changes in 1 seconds. Saving...`);
    const seconds = Math.floor((EPOCH_MS + lab.run.scheduler.nowMs) / 1000);
    lab.require([0, 1].includes(seconds - Number(await lab.call('LASTSAVE'))), 'LASTSAVE is wrong');
    await lab.play(`
      LOG → * DB saved on disk: 1 keys, ${bytesOf(lab, /dump/)} bytes…
      ${'INCR a;'.repeat(changes)}
      WAIT 150
      INFO → rdb_saves:1
      INFO ⇒ rdb_saves:2 rdb_changes_since_last_save:0`);
    await lab.expectDurable();
  },

  async 'one snapshot at a time'(lab, choice) {
    await lab.start({ appendonly: choice.one(['yes', 'no']) });
    const keys = await lab.fill('a');
    await lab.play(`
      BGSAVE CANCEL → -ERR Background saving is currently not in progress or scheduled
      ${SLOW}; BGSAVE → OK; Background saving started
      SAVE; BGSAVE → -ERR Background save already in progress; -ERR Background save already in progress
      SET late 1
      WAIT 1100
      INFO → rdb_bgsave_in_progress:1 rdb_current_bgsave_time_sec:1 current_save_keys_total:${keys}`);
    const done = Number((await lab.info())['current_save_keys_processed']);
    lab.require(done > 0 && done <= keys, `the save has written ${done} of ${keys} keys`);
    await lab.play(`
      BGSAVE CANCEL → Background saving cancelled
      INFO ⇒ ${IDLE} rdb_saves:0 rdb_last_bgsave_status:ok current_cow_size:0
      LOG → * The snapshot was stopped…`);
    lab.require(lab.paths(/dump|temp/).length === 0, 'a cancelled save has left a file');
    await lab.play(`
      BGSAVE; BGREWRITEAOF → Background saving started; Background append only file rewriting scheduled
      BGSAVE SCHEDULE → Background saving scheduled
      INFO → aof_rewrite_scheduled:1 aof_rewrite_in_progress:0
      ${FAST}
      INFO ⇒ ${IDLE} rdb_saves:2 aof_rewrites:1 rdb_changes_since_last_save:0
      ${SLOW}
      ${REWRITE}
      BGREWRITEAOF → -ERR Background append only file rewriting already in progress
      INFO → aof_rewrite_in_progress:1 rdb_bgsave_in_progress:0 aof_current_rewrite_time_sec:0
      BGSAVE SCHEDULE; BGSAVE CANCEL → Background saving scheduled; Scheduled background saving cancelled
      ${FAST}
      INFO ⇒ ${IDLE} aof_rewrites:2 aof_last_rewrite_time_sec:0 aof_current_rewrite_time_sec:-1
      ${SLOW}; BGSAVE; INCR late; ${FAST}
      INFO ⇒ ${IDLE} rdb_saves:3 rdb_changes_since_last_save:1
      WAIT 150
      INFO → ${IDLE} rdb_saves:3 aof_rewrites:2`);
    await expectNoLeftovers(lab);
  },

  async 'FLUSHALL with save points'(lab) {
    await lab.start({ save: '9999 1' });
    await lab.fill('a');
    await lab.play(`
      FUNCTION LOAD ${LIBRARY}; SAVE; ${SLOW}; BGSAVE
      WAIT 1000
      MULTI; FLUSHALL; SET a 1 EX 999; RPUSH l a b; SELECT 2; SET b 2; SELECT 0; EXEC
      INFO ⇒ rdb_bgsave_in_progress:0 rdb_last_bgsave_status:ok rdb_changes_since_last_save:0`);
    const savedSeconds = Number(await lab.call('LASTSAVE'));
    lab.require(savedSeconds > EPOCH_MS / 1000, `LASTSAVE is ${savedSeconds}`);
    await expectNoLeftovers(lab);
    await lab.expectDurable();
    await lab.play(`
      FCALL answer 0 → 42
      ${SLOW}
      b: SAVE → later
      FLUSHALL; ${FAST}
      b: → OK`);
    await lab.expectDurable();
    // The lock of another file is not held yet, so a background save replaces that file.
    await lab.play(`
      SET a 1; SAVE; CONFIG SET dbfilename other.rdb; FLUSHALL
      INFO ⇒ rdb_changes_since_last_save:0 rdb_bgsave_in_progress:0`);
    lab.takeLog('# …not locked…');
    lab.require(lab.paths(/other.rdb/).length === 1, 'the flush was not saved');
    await lab.play(`CONFIG SET save "" dbfilename dump.rdb; SET b 1; SAVE; FLUSHALL`);
    lab.kill();
    await lab.start();
    await lab.play('KEYS * → [b]');
  },

  async 'what a snapshot keeps'(lab, choice) {
    const [policy, option, query] = choice.one([
      ['allkeys-lfu', 'FREQ 77', 'OBJECT FREQ used → 77'],
      ['allkeys-lru', 'IDLETIME 7700', 'OBJECT IDLETIME used → 770…'],
    ]);
    await lab.start({ 'maxmemory-policy': policy, 'lfu-decay-time': '0', maxmemory: '1gb' });
    const keys = await lab.fill('a');
    const payload = String(await lab.call('DUMP l:a0'));
    await lab.send([['RESTORE', 'used', '0', payload, ...option.split(' ')]]);
    await lab.play('SET brief 1 PX 700; SAVE');
    lab.require(lab.read('/data/dump.rdb').includes('redis-ver'), 'the file lacks its version');
    await lab.shutDown('SHUTDOWN NOSAVE');
    await lab.play('WAIT 700');
    await lab.start({ shards: choice.one(['1', '4']), workers: '2' });
    await lab.play(`
      LOG → * DB loaded from disk: ${keys + 1} keys…
      INFO → rdb_last_load_keys_loaded:${keys + 1} rdb_last_load_keys_expired:1 rdb_changes_since_last_save:0
      ${query}`);
  },

  async 'automatic rewrites'(lab) {
    await lab.start({ appendonly: 'yes', 'auto-aof-rewrite-percentage': '0', 'auto-aof-rewrite-min-size': '1' });
    await lab.play(`SET a ${'a'.repeat(3000)}; CONFIG SET rdbcompression no aof-disable-auto-gc yes`);
    const size = bytesOf(lab, /shard.*(aof|rdb)$/);
    await lab.play(`
      WAIT 250
      CONFIG SET auto-aof-rewrite-min-size ${size + 1} auto-aof-rewrite-percentage 100
      WAIT 250
      INFO → aof_rewrites:0 aof_current_size:${size}`);
    const old = lab.paths(/incr/);
    await lab.play(`
      CONFIG SET auto-aof-rewrite-min-size ${size}
      INFO ⇒ ${IDLE} aof_rewrites:1 aof_last_bgrewrite_status:ok
      LOG → * Background AOF rewrite finished successfully: 1 keys…`);
    const countOld = (): number => old.filter((path) => lab.disk.find(path)).length;
    lab.require(countOld() === old.length, 'aof-disable-auto-gc has not kept the old files');
    await lab.play('CONFIG SET aof-disable-auto-gc no');
    await lab.until('the removal of the old files', () => (countOld() === 0 ? null : String(lab.paths())));
    await lab.play(`
      SET b ${'b'.repeat(1500)}
      WAIT 250
      INFO → aof_rewrites:1 aof_base_size:${bytesOf(lab, /base/)}
      SET c ${'c'.repeat(4500)}
      INFO ⇒ ${IDLE} aof_rewrites:2`);
    await lab.play(`INFO → aof_current_size:${bytesOf(lab, /shard.*(aof|rdb)$/)}`);
    await expectNoLeftovers(lab);
    await lab.expectDurable();
  },

  async 'the AOF is turned on and off'(lab) {
    await lab.start({ appendfsync: 'always' });
    await lab.fill('a');
    const data = lab.readData();
    await lab.play(`FUNCTION LOAD ${LIBRARY}; DEBUG RELOAD`);
    lab.expectData(data);
    lab.require(lab.paths(/append/).length === 0, 'DEBUG RELOAD has left an AOF');
    await lab.play(`
      ${REWRITE}
      INFO ⇒ ${IDLE} aof_rewrites:1 aof_enabled:0
      SET unsaved 1; DEBUG LOADAOF; FCALL answer 0 → OK; OK; 42`);
    lab.expectData(data);
    await lab.play(`
      SET b 1; CONFIG SET appendonly yes; SET c 1
      INFO ⇒ ${IDLE} aof_enabled:1
      ${setRules('durability', 'l:* none')}; DEBUG LOADAOF; EXISTS l:a0 b c → OK; OK; 2
      RPUSH l:new 1; ${setRules('durability', '')}`);
    await expectNoLeftovers(lab);
    await lab.expectDurable({ appendonly: 'yes' });
    await lab.play('FCALL answer 0; CONFIG SET appendfsync no; SET d 1; CONFIG SET appendonly no');
    lab.require(lab.server.life.process.descriptors.size === 0, 'the AOF is still open');
    await lab.expectDurable();
    lab.kill();
    await lab.start({ appendonly: 'no' });
    await lab.play(`
      LOG → # The AOF in /data/appendonlydir may have newer data…
      DBSIZE → 0`);
    lab.kill();
    await lab.start({ shards: '8' });
    await lab.play(`
      LOG → # The AOF in /data/appendonlydir may have newer data…
      SET e 1; DEBUG LOADAOF; GET e → OK; -ERR …but this server has 8; 1`);
    lab.takeLog('# …but this server has 8');
  },
};
