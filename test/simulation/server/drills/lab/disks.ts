/** Drills with a disk that fails, and with other programs that use the same directory. */
import { systemError } from '../../world/disk.ts';
import { type Drill, type Lab, setRules, textOf } from './lab.ts';
import { expectNoLeftovers } from './saves.ts';

const IN_USE = '…is in use by another server…';
/** The server opens a new commit log some time after a rewrite, and can do without it. */
const NO_COMMIT_LOG = '# The commit log…cannot be used…ENOSPC…';

/** Lets system calls fail, for as long as `fails` returns true. */
function failCalls(lab: Lab, fails: (syscall: string) => boolean): void {
  lab.machine.beforeChange = (syscall) => {
    if (fails(syscall)) throw systemError('ENOSPC', syscall);
  };
}

/**
 * Repeats a command while ever later calls fail that create, write or rename its files. Each attempt must report its
 * outcome, and leave nothing behind. `attempt` resolves with true if the server reports a success.
 */
async function failEachCall(lab: Lab, step: number, attempt: () => Promise<boolean>): Promise<void> {
  for (let first = 1; ; first += step) {
    let calls = 0;
    failCalls(lab, (syscall) => /open|write|mkdir/.test(syscall) && ++calls === first);
    const hasSucceeded = await attempt();
    failCalls(lab, () => false);
    await lab.play('WAIT 5');
    if (calls >= first && lab.takeLog(NO_COMMIT_LOG)) {
      lab.require(hasSucceeded, `call ${first} fails for the commit log, and so does the attempt`);
      lab.run.history.reach('a failed call of a drill is for the commit log');
      continue;
    }
    const hasMetFault = calls >= first;
    lab.require(hasSucceeded !== hasMetFault, `call ${first} of ${calls} fails, and the success is ${hasSucceeded}`);
    lab.require(lab.takeLog('# …') || !hasMetFault, `the log omits the failure of call ${first}`);
    await expectNoLeftovers(lab);
    if (!hasMetFault) return;
  }
}

async function rewrite(lab: Lab): Promise<boolean> {
  const reply = textOf(await lab.call('BGREWRITEAOF'));
  await lab.play('INFO ⇒ aof_rewrite_in_progress:0');
  const isOk = (await lab.info())['aof_last_bgrewrite_status'] === 'ok';
  lab.require(/^Background.*started$/.test(reply) || (!isOk && /^-ERR Can't/.test(reply)), `the reply is ${reply}`);
  return isOk;
}

export const DISK_DRILLS: Record<string, Drill> = {
  async 'a save fails'(lab) {
    await lab.start({ save: '9999 1', hz: '1' });
    await lab.fill('a');
    await failEachCall(lab, 1, async () => (await lab.call('SAVE')) === 'OK');
    lab.machine.syncFailureChance = 1;
    await lab.play('SAVE → -ERR\nLOG → # Error saving DB on disk: …EIO…');
    lab.machine.syncFailureChance = 0;
    failCalls(lab, () => true);
    await lab.play(`
      SAVE; SET a 1 → -ERR; OK
      BGSAVE → Background saving started
      INFO ⇒ rdb_last_bgsave_status:err rdb_bgsave_in_progress:0
      SET a 2 ⇒ -MISCONF Redis is configured to save RDB snapshots…
      PING; EXISTS a → -MISCONF…; 1
      CONFIG SET stop-writes-on-bgsave-error no; SET a 3; CONFIG SET stop-writes-on-bgsave-error yes → OK; OK; OK
      SHUTDOWN → -ERR Errors trying to SHUTDOWN…
      LOG → # Error trying to save the DB…
      LOG → # Error saving DB on disk: …ENOSPC…`);
    failCalls(lab, () => false);
    await lab.play(`
      CONFIG SET save "1 1"
      WAIT 3500
      SET a 4 → -MISCONF…
      SET a 4 ⇒ OK
      INFO → rdb_last_bgsave_status:ok
      CONFIG SET save "9999 1"`);
    failCalls(lab, () => true);
    await lab.play(`
      FLUSHALL; SET a 1; BGSAVE
      SET a 2 ⇒ -MISCONF…
      LOG → # …ENOSPC…`);
    failCalls(lab, () => false);
    await lab.play(`
      CONFIG SET stop-writes-on-bgsave-error no; FLUSHALL; CONFIG SET stop-writes-on-bgsave-error yes; SET a 1
      INFO → rdb_last_bgsave_status:ok`);
    lab.takeLog('# …');
  },

  async 'a rewrite fails'(lab, choice) {
    await lab.start({ appendonly: 'yes', appendfsync: 'always', shards: '2' });
    await lab.fill('a');
    await failEachCall(lab, choice.between(1, 2), () => rewrite(lab));
    await lab.fill('b');
    failCalls(lab, (syscall) => syscall === 'open');
    lab.require(!(await rewrite(lab)), 'a rewrite succeeds without files');
    failCalls(lab, () => false);
    // After a failure, automatic rewrites pause for a minute.
    await lab.play(`
      LOG → # Background AOF rewrite failed…
      SET big ${'x'.repeat(9000)}; CONFIG SET auto-aof-rewrite-min-size 1 auto-aof-rewrite-percentage 1
      WAIT 300
      INFO → aof_last_bgrewrite_status:err`);
    lab.takeLog(NO_COMMIT_LOG);
    await lab.expectDurable();
  },

  async 'a change of the AOF fails'(lab, choice) {
    await lab.start({ appendfsync: 'always', shards: choice.one(['1', '2']) });
    await lab.fill('a');
    await failEachCall(lab, choice.between(2, 3), () => rewrite(lab));
    await lab.fill('b');
    lab.disk.freeBytes = 0;
    await lab.play(`
      CONFIG SET appendonly yes; DEBUG RELOAD → -ERR…; -ERR…
      CONFIG GET appendonly; SET a 1 → [appendonly no]; OK`);
    lab.disk.freeBytes = Number.POSITIVE_INFINITY;
    await lab.play(`${setRules('durability', 'l:* none')}; CONFIG SET appendonly yes`);
    lab.disk.freeBytes = choice.between(0, 200);
    await lab.play(`${setRules('durability', 's:* none')} → -ERR…the AOF cannot be written: ENOSPC…`);
    lab.disk.freeBytes = Number.POSITIVE_INFINITY;
    await lab.play('SET a 2 ⇒ OK');
    const data = new Map([...lab.readData()].filter(([id]) => !id.startsWith('0/l:')));
    lab.kill();
    lab.takeLog('# …');
    await lab.start({ appendonly: 'yes' });
    lab.expectData(data);
  },

  async 'a sync fails'(lab, choice) {
    await lab.start({ appendonly: 'yes', appendfsync: 'everysec' });
    await lab.fill('a');
    lab.machine.syncFailureChance = 1;
    await lab.play(`
      INCR a ⇒ -MISCONF Errors writing to the AOF file…
      INFO → aof_last_write_status:err
      EXISTS a → 1
      LOG → # The AOF cannot be written to new files…
      WAIT 1100`);
    lab.require(!lab.takeLog('# The AOF cannot be written to new files…'), 'the same error is logged again');
    lab.machine.syncFailureChance = 0;
    const size = (): number => lab.paths(/shard.*(aof|rdb)$/).reduce((sum, path) => sum + lab.read(path).length, 0);
    await lab.play('INCR a ⇒ …\nINFO ⇒ aof_last_write_status:ok\nCONFIG SET appendfsync always; SET b 1');
    await lab.play(`INFO → aof_current_size:${size()}`);
    await expectNoLeftovers(lab);
    lab.takeLog('# …');
    const rule = choice.one<Record<string, string>>([{ appendfsync: 'always' }, { 'durability-rule': 'b always' }]);
    await lab.expectDurable(rule);
    lab.machine.syncFailureChance = 1;
    await lab.play('b: SET b 2 → closed');
    lab.machine.syncFailureChance = 0;
    await lab.play(`
      WAIT 1300
      SET c 1 → -MISCONF…
      CONFIG SET appendonly no → -ERR…
      LOG → # …`);
  },

  async 'a broken AOF is turned off, and a start has no space for new files'(lab) {
    await lab.start({ appendonly: 'yes', appendfsync: 'no' });
    await lab.play('SET a 1');
    lab.machine.syncFailureChance = 1;
    await lab.play(`
      b: WAITAOF 1 0 0 → later
      INFO ⇒ aof_last_write_status:err
      CONFIG SET appendonly no
      b: → -ERR …appendonly is disabled.`);
    lab.machine.syncFailureChance = 0;
    await lab.play(`SET b ${'0123456789'.repeat(90)}; CONFIG SET appendonly yes; WAITAOF 1 0 0 → OK; OK; [1 0]`);
    lab.takeLog('# …');
    await lab.shutDown();
    lab.disk.freeBytes = 100;
    await lab.start({ 'durability-rule': 'a none' });
    await lab.play(`
      LOG → # The AOF cannot be adapted to the durability rules: ENOSPC…
      SET c 1 → -MISCONF…no space left…`);
    lab.disk.freeBytes = Number.POSITIVE_INFINITY;
    await lab.play('SET c 1 ⇒ OK');
    lab.takeLog('# …');
  },

  async 'the files are removed'(lab, choice) {
    await lab.start({ appendonly: 'yes' });
    await lab.fill('a');
    lab.disk.remove(choice.one(['/data', '/data/appendonlydir', ...lab.paths(/incr/).slice(-1)]));
    await lab.play(`
      SET a 1 ⇒ -MISCONF…
      LOG → # The disk has failed: /data/appendonlydir or its lock was removed…
      BGREWRITEAOF; EXISTS s:a0 → -ERR…; 1`);
    const files = lab.describeFiles();
    await lab.play('WAIT 1100\nSET a 1 → -MISCONF…');
    lab.require(!lab.takeLog('# The disk has failed: /data…'), 'the loss is logged again');
    lab.require(lab.describeFiles() === files, 'the server writes to a directory that it has lost');
    lab.kill();
    lab.takeLog('# …');
    lab.disk.remove('/data');
    await lab.start({ appendonly: 'no', save: '9999 1' });
    await lab.play('SET a 1');
    lab.disk.remove('/data');
    await lab.play(`
      SET a 1 ⇒ -MISCONF…
      BGSAVE → Background saving started
      INFO ⇒ rdb_bgsave_in_progress:0
      LOG → # Error saving DB on disk: /data/dump.rdb or its lock was removed…
      LOG → # Error saving DB on disk: …ENOENT…`);
    lab.disk.makeDirectory('/data');
    await lab.play('SAVE; SET a 1');
  },

  async 'one server per directory'(lab) {
    const { disk } = lab;
    const lock = (name: string): unknown => disk.locks.set(`/data/${name}`, disk.directory('/data', 'bind'));
    const expectLocks = (names: string): Promise<void> =>
      lab.until(`the locks ${names}`, () => {
        const held = [...disk.locks.keys()].sort().join(' ');
        return held === names ? null : held;
      });
    disk.makeDirectory('/data');
    lock('appendonlydir');
    await lab.expectRefusal(IN_USE, { appendonly: 'yes' });
    lock('dump.rdb');
    await lab.expectRefusal(IN_USE, { save: '9999 1' });
    await lab.start();
    await expectLocks('');
    for (const name of ['appendonlydir', 'dump.rdb']) lock(name);
    await lab.play(`
      SET a 1; SAVE; BGREWRITEAOF; DEBUG RELOAD → OK; -ERR; -ERR ${IN_USE}; -ERR ${IN_USE}
      CONFIG SET appendonly yes → -ERR ${IN_USE}
      LOG → # ${IN_USE}`);
    lab.require(lab.paths().length === 0, `the server has written ${lab.paths()}`);
    disk.locks.clear();
    lab.write('/data/dump.rdb', 'a backup');
    await lab.play('SAVE\nLOG → # Another program has written /data/dump.rdb…');
    lab.require(String(lab.paths(/before-save/).map((path) => lab.read(path))) === 'a backup', 'the file is not kept');
    await expectLocks('/data/dump.rdb');
    await lab.play('CONFIG SET save "9999 1" dbfilename other.rdb');
    await expectLocks('/data/other.rdb');
    await lab.play('CONFIG SET appendonly yes');
    await expectLocks('/data/appendonlydir /data/other.rdb');
    disk.makeDirectory('/elsewhere');
    await lab.play(`
      CONFIG SET dir /elsewhere; BGREWRITEAOF; DEBUG RELOAD → OK; -ERR …another directory…; -ERR …another directory…
      LOG → # …another directory…
      SET a 2; SAVE`);
    await expectLocks('/data/appendonlydir /elsewhere/other.rdb');
  },

  async 'the flush log'(lab) {
    lab.useThresholds({ flushesWithoutLog: 1, loggedBytesPerWrite: 2048 });
    let value = 0;
    const writeToAllShards = (): Promise<void> => lab.play(`MSET a ${++value} b ${value} c ${value} d ${value}`);
    const startWithLog = async (): Promise<void> => {
      let writes = 0;
      await lab.start({ appendonly: 'yes', shards: '4' });
      if (value > 0) await lab.play(`MGET a d → [${value} ${value}]`);
      lab.machine.beforeChange = (syscall) => void (writes += Number(syscall === 'write'));
      await lab.until('one write for all shards', async () => {
        writes = 0;
        await writeToAllShards();
        return writes === 1 ? null : `it takes ${writes} writes`;
      });
    };
    await startWithLog();
    lab.kill();
    await startWithLog();
    await lab.play('WAIT 1100');
    let calls = 0;
    failCalls(lab, (syscall) => syscall === 'write' && ++calls === 1);
    await writeToAllShards();
    await lab.play('LOG → # The commit log…cannot be used…no space left on device');
    lab.kill();
    await startWithLog();
    lab.disk.remove(lab.paths(/skein.commits/)[0]);
    await lab.play('LOG → # The commit log…its file was removed…');
    await writeToAllShards();
    lab.kill();
    await startWithLog();
    await lab.play('WAIT 1100');
    await lab.expectDurable();
  },

  async 'the commit log'(lab) {
    const hasLog = (): boolean => lab.paths(/skein.commits/).length > 0;
    const writeToAllShards = (): Promise<void> => lab.play('MSET a 1 b 1 c 1 d 1');
    await lab.start({ appendonly: 'yes', appendfsync: 'always', shards: '4' });
    let syncs = 0;
    lab.machine.beforeChange = (syscall) => void (syncs += Number(syscall === 'fdatasync'));
    await lab.until('one sync for a write to all shards', async () => {
      syncs = 0;
      await writeToAllShards();
      return syncs === 1 && hasLog() ? null : `it takes ${syncs} syncs`;
    });
    await lab.shutDown();
    lab.require(!hasLog(), 'the shutdown has left the commit log');
    await lab.start();
    lab.disk.freeBytes = 2 ** 20;
    await writeToAllShards();
    await lab.play('LOG → # The commit log…the disk is nearly full');
    await writeToAllShards();
    await lab.play('WAIT 250');
    lab.require(!hasLog(), 'the commit log takes the last free space');
    await lab.expectDurable();
  },
};
