/** Drills of commands that wait or run in steps, and of what other clients may do meanwhile. */
import { SLICE_MS } from '../../../../../src/engine/dispatch/waiting/stepped-commands.ts';
import { filler } from '../sample.ts';
import { type Drill, type Lab, textOf } from './lab.ts';
import { FAST, SLOW } from './saves.ts';

const ELEMENTS = Array.from({ length: 150 }, (_, i) => i + filler(200));
const TTL_MS = 100_000;
const SMALL_STEPS = {
  steppedCopyBytes: 2048,
  copyInPartsBytes: 4096,
  copiedElementsPerStep: 1,
  copiedBytesPerStep: 256,
  minPartBytes: 256,
  maxPartBytes: 256,
  unwrittenPartBytes: 1024,
  copyRestarts: 2,
};

/** Of four shards, the tags `a` and `b` use different ones. */
async function fillLists(lab: Lab): Promise<void> {
  await lab.play('FLUSHALL');
  await lab.send(['one{a}', 'two{a}'].map((key) => ['RPUSH', key, ...ELEMENTS]));
  await lab.play(`PEXPIRE one{a} ${TTL_MS}`);
}

async function expectList(lab: Lab, key: string): Promise<void> {
  lab.require(textOf(await lab.call(`LRANGE ${key} 0 -1`)) === textOf(ELEMENTS), `${key} has other elements`);
}

/** While reading the clock takes a whole time slice, a copy yields after each step, and lasts for seconds. */
function slowDown({ run: { scheduler, plan } }: Lab, isSlow: boolean): void {
  Object.assign(scheduler, { pace: { ...plan.pace, ...(isSlow && { clockReadMs: SLICE_MS }) } });
}

/** Each case begins while client b runs `RENAME one{a} new{b}` in steps. */
const DURING_A_COPY: Record<string, (lab: Lab, id: string) => Promise<void>> = {
  async 'reads run, and writes of the source wait'(lab) {
    await lab.play(`
      LLEN one{a}; EXISTS new{b}; INCR other{a}; EVAL "return redis.call('LLEN', 'one{a}')" 0 → 150; 0; 1; 150
      c: RPUSH one{a} x → later
      d: MULTI; RPUSH one{a} x → OK; QUEUED
      d: EXEC → later
      e: EVAL "redis.call('INCR', 'n{a}') redis.call('RPUSH', 'one{a}', 'x')" 0 → later
      f: EVAL "redis.call('RPUSH', KEYS[1], 'x')" 1 one{a} → later
      g: COPY two{a} copy{b} DB 2 → later`);
    slowDown(lab, false);
    await lab.play(`
      b: → OK
      c: → …
      d: → […]
      e: → nil
      f: → nil
      g: → 1
      LLEN one{a}; GET n{a}; SELECT 2 → 4; 1; OK`);
    await expectList(lab, 'copy{b}');
    await lab.play('SELECT 0; RENAMENX two{a} new{b}; COPY two{a} new{b} → OK; 0; 0');
    await expectList(lab, 'new{b}');
  },
  async 'a flush waits'(lab) {
    await lab.play('c: FLUSHALL → later');
    slowDown(lab, false);
    await lab.play('b: → OK\nc: → OK\nDBSIZE → 0');
  },
  async 'the source expires'(lab) {
    lab.machine.clockOffsetMs += 2 * TTL_MS;
    await lab.play('WAIT 300');
    slowDown(lab, false);
    await lab.play('b: → -ERR no such key\nDBSIZE ⇒ 1');
    lab.takeLog('# …clock…');
  },
  async 'the AOF is rewritten'(lab) {
    await lab.play('BGREWRITEAOF\nWAIT 60');
    slowDown(lab, false);
    await lab.play('b: → OK\nINFO ⇒ aof_rewrite_in_progress:0');
    await expectList(lab, 'new{b}');
  },
  async 'writes are paused'(lab) {
    await lab.play('CLIENT PAUSE 99999 WRITE');
    slowDown(lab, false);
    await lab.play('WAIT 100\nEXISTS one{a} new{b}; EXISTS new{b}; CLIENT UNPAUSE → 1; 0; OK\nb: → OK');
    await expectList(lab, 'new{b}');
  },
  async 'the client is killed'(lab, id) {
    await lab.play(`CLIENT KILL ID ${id}; RPUSH one{a} x; EXISTS new{b} → 1; 151; 0`);
    slowDown(lab, false);
    await lab.play('WAIT 200\nRENAME two{a} new{b}');
    await expectList(lab, 'new{b}');
  },
};

export const WAIT_DRILLS: Record<string, Drill> = {
  async 'copies in steps'(lab) {
    lab.useThresholds(SMALL_STEPS);
    await lab.start({ appendonly: 'yes', appendfsync: 'everysec', shards: '4', rdbcompression: 'no' });
    for (const play of Object.values(DURING_A_COPY)) {
      await fillLists(lab);
      const id = textOf(await lab.call('CLIENT ID', 'b'));
      slowDown(lab, true);
      await lab.play('b: RENAME one{a} new{b} → later');
      await play(lab, id);
      slowDown(lab, false);
      await lab.play('WAITAOF 1 0 0; DEBUG CHECK');
      await lab.expectDurable();
    }
    await fillLists(lab);
    const used = Number((await lab.info())['used_memory']);
    await lab.play(`
      CONFIG SET maxmemory ${used + 15_000} maxmemory-policy allkeys-random
      RENAME one{a} new{b}; DBSIZE → OK; 2
      INFO → evicted_keys:0
      CONFIG SET maxmemory 0; MOVE new{b} 1; SELECT 1; COPY new{b} copy{a} DB 0; MOVE new{b} 0 → OK; 1; OK; 1; 1
      DBSIZE; SELECT 0; LLEN copy{a}; LLEN new{b}; COPY new{b} c DB 16 → 0; OK; 150; 150; -ERR…`);
    await lab.expectEmptyAfterFlush();
  },

  async 'rights and tracking in transactions and scripts'(lab) {
    await lab.start({ shards: '4' });
    const id = await lab.call('CLIENT ID', 's');
    await lab.play(`
      ACL SETUSER u on nopass +@all ~*
      b: AUTH u x; MULTI; INCR a; DECR a; GET b
      ACL SETUSER u -decr resetkeys ~a
      b: EXEC → [1 -NOPERM…command… -NOPERM…keys…]
      b: SORT a BY other* → -ERR BY option of SORT denied due to insufficient ACL…
      CLIENT ONCE session 1; INCR once; CLIENT ONCE session 1; INCR once → OK; 1; OK; 1
      CLIENT ONCE session 1; DECR once; CLIENT ONCE other 2; INCR once → OK; -SEQCONFLICT…; OK; -NOSESSION…
      e: HELLO 3; CLIENT ONCE session 1; INCR once → …; OK; -NOREPLY…
      CLIENT ONCE session 2; INCR once; CLIENT ONCE session 1; INCR once → OK; 2; OK; -OLDSEQ…
      CLIENT ONCE session; INCR once; INCR once → -ERR wrong number…; -ERR…; 3
      s: SUBSCRIBE __redis__:invalidate
      c: CLIENT TRACKING ON REDIRECT ${id}; EVAL "return redis.call('GET', 'undeclared')" 1 declared
      c: EVAL "return 1" 1 unread
      SET unread 1; SET declared 1; SET undeclared 1
      s: → [message … [declared]]
      s: → [message … [undeclared]]
      c: XREAD BLOCK 0 STREAMS stream 0 → later
      XADD stream 1 f v
      c: → [[stream …]]
      DEL stream
      s: → [message … [stream]]
      c: GET declared
      FLUSHDB; SET declared 1
      s: → [message … nil]
      c: MGET x{a} y{a}
      CONFIG SET tracking-table-max-keys 1
      s: → [message … […{a}]]
      MULTI; EVALSHA ${'a'.repeat(40)} 0; EXEC → OK; QUEUED; [-NOSCRIPT…]
      EVAL "return redis.call('EVAL', 'return 1', 0)" 0; EVAL "return redis.call('CLIENT', 'NOVEL')" 0
        → -ERR …not allowed from script…; -ERR Unknown Redis command…
      d: SUBSCRIBE c
      EVAL "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'c', 'm') return redis.call('INCR', KEYS[1])" 1 n → 2
      d: PING → [message c m]
      d: → [pong ]
      WATCH ${Array.from({ length: 40 }, (_, i) => `w${i}`).join(' ')}; MULTI; EXEC
      INFO ⇒ total_watched_keys:0
      CONFIG SET maxclients 6
      f: PING → -ERR max number of clients…`);
  },

  async 'writes that meet a full disk'(lab) {
    await lab.start({ appendonly: 'yes', appendfsync: 'everysec', shards: '1' });
    await lab.play('SET a 1');
    lab.disk.freeBytes = 0;
    await lab.play(`
      SET b ${filler(300_000)}; GET a → -UNSAVED…; 1
      INFO → aof_last_write_status:err
      STRLEN b; SET c 1 → 300000; -MISCONF…
      MULTI; SET c 1; EXEC → OK; -MISCONF…; -EXECABORT…
      EVAL "return redis.call('GET', 'a')" 0; EVAL "return redis.call('SET', 'c', 1)" 0 → 1; -MISCONF…`);
    lab.disk.freeBytes = Infinity;
    await lab.play('SET c 1 ⇒ OK\nWAITAOF 1 0 0 → [1 0]');
    lab.takeLog('# …');
    await lab.expectDurable();
  },

  async 'huge values during a snapshot'(lab) {
    lab.useThresholds({ hugeValueBytes: 65_536 });
    await lab.start({ appendonly: 'yes', appendfsync: 'always', 'snapshot-memory': '64kb' });
    const [old, next] = [filler(200_000), filler(240_000)];
    await lab.play(`
      MSET a ${old} b ${old}; ${SLOW}; BGSAVE
      b: MSET a ${next} b ${next} → later
      INFO ⇒ snapshot_throttled:1 snapshot_waiting_writes:1
      STRLEN a; ${FAST} → 200000; OK
      b: → OK
      INFO ⇒ snapshot_waiting_writes:0 rdb_saves:1
      MGET a b → [${next} ${next}]`);
    await lab.expectDurable();
    await lab.expectEmptyAfterFlush();
  },
};
