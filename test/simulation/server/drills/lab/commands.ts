/** Drills of the admission of commands, and of scripts, transactions and blocked clients. */
import { commandsOf, type Drill, textOf } from './lab.ts';

/** Returns the command that runs a script with these flags. */
const withFlags = (flags: string, body: string, name = 'EVAL'): string => `${name} "#!lua flags=${flags}¶${body}" 0`;
const SETS = "return redis.call('SET', 'a', 1)";
const GETS = "return redis.call('GET', 'a')";

export const COMMAND_DRILLS: Record<string, Drill> = {
  async 'refused commands'(lab) {
    await lab.start({ requirepass: 'secret', 'enable-protected-configs': 'no' });
    await lab.play(`
      GET a; GET a; NOVEL; GET → -NOAUTH…; -NOAUTH…; -ERR unknown command…; -ERR wrong number of arguments…
      AUTH secret; CLIENT NOVEL; CLIENT → OK; -ERR unknown subcommand…; -ERR wrong number of arguments…
      b: PING → -NOAUTH…
      CONFIG SET requirepass ""
      b: PING → PONG
      b: SUBSCRIBE c; GET a; PING → [subscribe c 1]; -ERR Can't execute 'get'…; [pong ]
      b: RESET; GET a → RESET; nil
      c: POST / HTTP/1.1 → closed
      LOG → * Possible SECURITY ATTACK…
      MULTI; SAVE; SET a 1; EXEC → OK; -ERR Command not allowed inside a transaction; QUEUED; -EXECABORT…
      ACL SETUSER u on nopass +@all -incr ~a &c
      d: AUTH u x; SET a 1; INCR a; GET b; PUBLISH d m → OK; OK; -NOPERM…; -NOPERM…; -NOPERM…
      d: EVAL "return {redis.acl_check_cmd('GET', 'a'), redis.acl_check_cmd('GET', 'b')}" 0 → [1 nil]
      d: EVAL "return redis.call('GET', 'b')" 0 → -ERR ACL failure in script…
      ACL LOG 1 → [[count 1 reason key context lua object b username u …
      INFO → acl_access_denied_cmd:1 acl_access_denied_key:2 acl_access_denied_channel:1
      d: INCR a; PUBLISH e m; ACL LOG 2 → …; [[… reason channel … object e …] [… reason command … object incr …]]
      ACL SETUSER u ~q
      d: BLPOP q 0 → later
      ACL SETUSER u resetkeys ~a; RPUSH q 1
      d: → -NOPERM…
      LPOP q; ACL LOG 1 → 1; [[count 1 reason key … object q …
      CONFIG SET min-replicas-to-write 1
      SET a 1 ⇒ -NOREPLICAS…
      ${withFlags('', GETS)}; ${withFlags('no-writes', GETS)}; EVAL "${SETS}" 0 → -NOREPLICAS…; 1; -NOREPLICAS…
      CONFIG SET min-replicas-to-write 0; REPLICAOF 192.0.2.99 6379; SET a 2; GET a → OK; OK; -READONLY…; 1
      e: CLIENT CAPA REDIRECT; SET a 2 → OK; -REDIRECT 192.0.2.99:6379
      MULTI; ${withFlags('', GETS)}; EXEC → OK; -READONLY…; -EXECABORT…
      CONFIG SET replica-serve-stale-data no; GET a; EVAL "return 1" 0 → OK; -MASTERDOWN…; -MASTERDOWN…
      ${withFlags('no-writes', 'return 1')}; ${withFlags('no-writes,allow-stale', 'return 1')} → -MASTERDOWN…; 1
      ${withFlags('no-writes,allow-stale', GETS)} → -ERR Can not execute the command on a stale replica…`);
    // A skipped reply may be a refusal, and the confirmation of a subscription is never skipped.
    const skipped = commandsOf(
      'CLIENT REPLY SKIP; GET a; CLIENT REPLY SKIP; NOVEL; CLIENT REPLY OFF; SUBSCRIBE c; RESET',
    );
    const replies = textOf(await lab.send(skipped, 'f', 2));
    lab.require(replies === '[[subscribe c 1] RESET]', `CLIENT REPLY leaves ${replies}`);
    lab.takeLog('# …master…');
  },

  async scripts(lab) {
    await lab.start();
    await lab.play(`
      EVAL "return 1" -1; EVAL "return 1" 1; EVAL "return 1" x → -ERR …negative; -ERR …greater…; -ERR …integer…
      EVALSHA abc 0; EVALSHA ${'a'.repeat(40)} 0; FCALL missing 0 → -NOSCRIPT…; -NOSCRIPT…; -ERR Function not found
      EVAL "local a = 1¶return redis.call('NOVEL')" 0 → -ERR Unknown Redis command…, on @user_script:2.
      EVAL "¶¶redis.call('GET')¶return 1" 0 → -ERR Wrong number of args…, on @user_script:3.
      EVAL "return redis.call()" 0; EVAL "return redis.call('MULTI')" 0 → -ERR Please specify…; -ERR …not allowed…
      EVAL "return redis.call('NOVEL')" 0; EVAL "¶return redis.call()" 0 → -ERR …user_script:1.; -ERR …user_script:2.
      EVAL_RO "${SETS}" 0; ${withFlags('no-writes', SETS)} → -ERR Write commands are not…; -ERR Write commands are not…
      ${withFlags('', GETS, 'EVAL_RO')} → -ERR Can not execute a script with write flag…
      FUNCTION LOAD "#!lua name=l¶redis.register_function('f', function()¶return redis.call('NOVEL') end)"
      FCALL f x; FCALL f 0 → -ERR Bad number of keys provided; -ERR Unknown… script: f, on @user_function:3.
      EVAL "redis.call('SELECT', 2) ${SETS}" 0; EXISTS a; SELECT 2; EXISTS a; SELECT 0 → OK; 0; OK; 1; OK
      EVAL "redis.log(redis.LOG_VERBOSE, 'hidden') redis.log(redis.LOG_NOTICE, 'shown')" 0
      LOG → * shown
      f: SUBSCRIBE __keyevent@0__:keymiss
      CONFIG SET notify-keyspace-events Em; EVAL "redis.call('GET', 'x') redis.call('MGET', 'x{a}', 'x{b}')" 0
      CONFIG SET notify-keyspace-events ""
      f: → [message … x]
      f: → [message … x{a}]
      f: → [message … x{b}]
      f: PING → [pong ]
      b: SUBSCRIBE c
      EVAL "redis.call('INCR', 'n') redis.call('PUBLISH', 'c', 'm') return redis.call('MGET', 'n', 'b', 'c')" 0
        → [1 nil nil]
      b: PING → [message c m]
      b: → [pong ]
      SET big ${'x'.repeat(3000)}; CONFIG SET maxmemory 1
      ${withFlags('', GETS)}; ${withFlags('no-writes', GETS)}; EVAL "${SETS}" 0 → -OOM…; nil; -OOM…
      ${withFlags('allow-oom', SETS)}; EVAL "redis.call('DEL', 'a') ${SETS}" 0 → OK; OK
      MULTI; EVAL "${SETS}" 0; EXEC → OK; QUEUED; [-OOM…]
      CONFIG SET maxmemory 0; CLIENT PAUSE 99999 WRITE; ${withFlags('no-writes', GETS)}; GET a → OK; OK; 1; 1
      c: EVAL "${GETS}" 0 → later
      d: PUBLISH other m → later
      e: INCR a → later
      CLIENT UNPAUSE
      c: → …
      d: → 0
      e: → 2`);
    lab.require(!lab.takeLog('…hidden'), 'a script logs below the level');
  },

  async transactions(lab) {
    await lab.start({ appendonly: 'yes' });
    await lab.play(`
      EXEC; DISCARD; MULTI; MULTI; WATCH a; DISCARD → -ERR…; -ERR…; OK; -ERR…nested; -ERR WATCH inside MULTI…; OK
      MULTI; INCR a; CONFIG SET maxclients 150; INCR a; CONFIG SET hz x; BGSAVE; WAIT 0 0; INCR a; EXEC
        → OK; … [1 OK 2 -ERR… Background saving s… 0 3]
      CONFIG GET maxclients → [maxclients 150]
      MULTI; GET a; CONFIG SET port 6380; BGREWRITEAOF; ECHO e; CONFIG SET port 6379; EXEC
        → OK; … [3 OK Background… e OK]
      WATCH a b; WATCH a
      INFO → watching_clients:1 total_watched_keys:2
      b: DEL b; SET a 9 NX; SELECT 1; SET a 1; FLUSHDB; SELECT 0
      MULTI; EXEC → OK; []
      INFO → watching_clients:0 total_watched_keys:0
      WATCH a; UNWATCH; INCR a; MULTI; EXEC → OK; OK; 4; OK; []
      WATCH a; SWAPDB 0 1; MULTI; EXEC → OK; OK; OK; nil
      WATCH a; SWAPDB 0 1; MULTI; EXEC → OK; OK; OK; nil
      SET a 1; WATCH a; SWAPDB 1 0; MULTI; EXEC → OK; OK; OK; OK; nil
      WATCH missing; FLUSHALL; MULTI; EXEC → OK; OK; OK; []
      SET a 1; WATCH a; FLUSHALL; MULTI; EXEC → OK; OK; OK; OK; nil
      DEBUG SET-ACTIVE-EXPIRE 0; MULTI; SET a 1 PX 300; EXEC; WATCH a
      WAIT 350
      MULTI; EXEC → OK; nil
      SET a 1 PXAT 1; WATCH a; GET a; MULTI; EXEC → OK; OK; nil; OK; []
      MULTI; BLPOP q 0; SELECT 4; SET a 1; EXEC; GET a → OK; QUEUED; QUEUED; QUEUED; [nil OK OK]; 1
      COPY a b DB 0; COPY a b DB 15; COPY a b DB 16; MOVE a -1; MOVE a 0 → 1; 1; -ERR…; -ERR…; 1
      MULTI; SELECT 16; SELECT 15; GET b; SELECT 0; GET b; EXEC → OK; … [-ERR… OK 1 OK 1]`);
  },

  async 'blocked clients'(lab) {
    await lab.start();
    const id = await lab.call('CLIENT ID', 'b');
    await lab.play(`
      b: BLPOP p q q 0 → later
      c: BLMOVE q r LEFT LEFT 0 → later
      d: BRPOP q 0 → later
      e: BLPOP r 0 → later
      INFO → blocked_clients:4 total_blocking_keys:3
      MULTI; RPUSH q x; DEL q; SET q 1; EXEC; DEL q; RPUSH q 1 2; LLEN q; LLEN r → OK; …; 2; 0; 0
      b: → [q 1]
      c: → 2
      e: → [r 2]
      SELECT 1; RPUSH q 3; SWAPDB 0 1; SELECT 0
      d: → [q 3]
      INFO → blocked_clients:0 total_blocking_keys:0 cmdstat_blpop:calls=2,… cmdstat_blmove:calls=1,…
      b: BRPOP q 0 → later
      SELECT 1; RPUSH q 4; SWAPDB 1 0; SELECT 0
      b: → [q 4]
      b: BZPOPMIN z 0 → later
      CLIENT UNBLOCK ${id}; CLIENT UNBLOCK 9999 → 1; 0
      b: → nil
      b: BLPOP q 0 → later
      CLIENT UNBLOCK ${id} ERROR → 1
      b: → -UNBLOCKED…
      b: BLMOVE q text LEFT LEFT 0 → later
      SET text 1; RPUSH q 1
      b: → -WRONGTYPE…
      XGROUP CREATE s g $ MKSTREAM; XGROUP CREATE t g $ MKSTREAM; XGROUP CREATE u g $ MKSTREAM
      b: XREADGROUP GROUP g b BLOCK 0 STREAMS s > → later
      c: XREADGROUP GROUP g c BLOCK 0 STREAMS t > → later
      d: XREAD BLOCK 0 STREAMS s $ → later
      e: XREADGROUP GROUP g e BLOCK 0 STREAMS u > → later
      INFO → total_blocking_keys_on_nokey:3
      DEL s; XGROUP DESTROY t g
      b: → -NOGROUP…
      c: → -NOGROUP…
      FLUSHALL; XADD s 1 f v
      e: → -NOGROUP…
      d: → [[s [[1-0 [f v]]]]]
      INFO → total_blocking_keys_on_nokey:0 errorstat_NOGROUP:count=3 cmdstat_xreadgroup:calls=3,…failed_calls=3…
      b: BLPOP q 0.6 → later`);
    const { scheduler } = lab.run;
    const beganMs = scheduler.nowMs;
    await lab.play('c: BLPOP q 0.2 → nil');
    const waitedMs = scheduler.nowMs - beganMs;
    lab.require(waitedMs >= 199 && waitedMs < 400, `a timeout of 200 ms takes ${waitedMs} ms`);
    await lab.play(`
      b: → nil
      b: BLPOP q 0; SET after 1 → later
      CLIENT KILL ID ${id}; RPUSH q 1 → 1; 1
      INFO ⇒ blocked_clients:0
      EXISTS q after → 1
      c: BLPOP p 0 → later
      REPLICAOF 192.0.2.99 6379
      c: → -UNBLOCKED…`);
    lab.takeLog('# …master…');
  },

  async 'reads of the past'(lab) {
    await lab.start({ 'history-rule': 'h:* 1h', 'snapshot-memory': '64kb' });
    const readTime = async (): Promise<number> => {
      await lab.play('WAIT 2');
      const [seconds, micros] = (await lab.call('TIME')) as string[];
      await lab.play('WAIT 2');
      return Number(seconds) * 1000 + Math.floor(Number(micros) / 1000);
    };
    const empty = await readTime();
    await lab.play('SET h:s old; RPUSH h:l a b; SET h:same 1; SET h:brief 1 EX 999; SET other 1');
    const first = await readTime();
    await lab.play('SET h:s new; LPOP h:l; SET h:late 1; DEL h:brief');
    const second = await readTime();
    await lab.play(`
      b: CLIENT SNAPSHOT AT ${empty}; EXISTS h:s h:l h:same → OK; 0
      b: CLIENT SNAPSHOT AT ${first}; MGET h:s h:same h:late h:brief; LRANGE h:l 0 -1 → OK; [old 1 nil 1]; [a b]
      b: GET other; KEYS *; SET h:s 1 → -NOHISTORY…; -NOHISTORY…; -…
      b: CLIENT SNAPSHOT AT ${second}; MGET h:s h:late h:brief; LLEN h:l → OK; [new 1 nil]; 1
      b: CLIENT SNAPSHOT AT ${first - 7_200_000}; GET h:s → …-NOHISTORY…
      SELECT 1; SET h:moved 1; MOVE h:moved 0; SELECT 0
      b: CLIENT SNAPSHOT AT ${second}; EXISTS h:moved → OK; 0
      DEL {h:s}:history
      b: CLIENT SNAPSHOT AT ${first}; GET h:s; LLEN h:l → OK; -NOHISTORY…; 2
      FLUSHALL
      b: LLEN h:l; CLIENT SNAPSHOT OFF; LLEN h:l → -NOHISTORY…; OK; 0
      MSET a 1 b 1
      b: CLIENT SNAPSHOT ON; SET a 2; EVAL "${SETS}" 0 → OK; -SNAPSHOT…; -…SNAPSHOT…
      INCR a; SET c 1
      b: DBSIZE; MULTI; INCR a; EXEC; GET a → 2; OK; QUEUED; nil; 2
      b: CLIENT SNAPSHOT ON
      INCR a
      b: MULTI; GET a; INCR b; GET b; EXEC; GET a → OK; QUEUED; QUEUED; QUEUED; [2 2 2]; 3
      b: CLIENT SNAPSHOT ON
      DEBUG RELOAD
      b: GET a; CLIENT SNAPSHOT OFF → -SNAPSHOT The snapshot has ended…; OK
      SETRANGE big 300000 x
      b: CLIENT SNAPSHOT ON
      DEL big
      b: STRLEN big ⇒ -SNAPSHOT The snapshot has ended…`);
  },
};
