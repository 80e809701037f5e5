/** Drills of what the server reports about its commands, on each of the paths that can run them. */
import { RunSender } from '../../../../../src/engine/dispatch/rings/run-sender.ts';
import type { SeededChoice } from '../../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../../e2e/fuzz/sample-keys.ts';
import { type Drill, type Lab, textOf } from './lab.ts';

const RUNS_ALL = `local replies = {}
for i = 1, #ARGV, 2 do replies[#replies + 1] = redis.pcall(ARGV[i], ARGV[i + 1]) end
return replies`;
/** Of eight shards, these letters use the odd ones and the digits the even ones, so two workers own them in turn. */
const KEYS = [...'a0b1c2d3e4f5'];
const WRONG_TYPE = '-WRONGTYPE Operation against a key holding the wrong kind of value';

/** A plain model of counters, and of the statistics that their commands leave. */
class Model {
  readonly values = new Map<string, number>();
  readonly calls = new Map<string, number>();
  hits = 0;
  misses = 0;
  changes = 0;
  errors = 0;

  count(name: string): void {
    this.calls.set(name, (this.calls.get(name) ?? 0) + 1);
  }

  /** Returns the reply. */
  run([name, key]: Words): string {
    const { values } = this;
    const value = values.get(key);
    this.count(name);
    if (name === 'incr' || (name === 'del' && value !== undefined)) this.changes++;
    if (name === 'incr') return String(values.set(key, (value ?? 0) + 1).get(key));
    if (name === 'del') return String(Number(values.delete(key)));
    if (value === undefined) this.misses++;
    else this.hits++;
    if (name === 'get') return String(value ?? 'nil');
    if (value !== undefined) this.errors++;
    return value === undefined ? '0' : WRONG_TYPE;
  }

  /** Returns the fields of INFO, one command after CONFIG RESETSTAT. */
  get fields(): string {
    const calls = [...this.calls].map(
      ([name, count]) => `cmdstat_${name}:calls=${count},…,failed_calls=${name === 'llen' ? this.errors : 0}…`,
    );
    const total = [...this.calls.values()].reduce((sum, count) => sum + count, 1);
    return [
      `keyspace_hits:${this.hits} keyspace_misses:${this.misses} rdb_changes_since_last_save:${this.changes}`,
      `total_commands_processed:${total} total_error_replies:${this.errors}`,
      ...calls,
    ].join(' ');
  }
}

/** Sends random commands as pipelines, transactions and scripts, and compares the replies with the model's. */
async function runCounters(lab: Lab, choice: SeededChoice, model: Model, forms: readonly string[]): Promise<void> {
  for (const form of forms) {
    const names = choice.one([
      ['incr', 'incr', 'get', 'del', 'llen'],
      ['incr', 'get'],
      ['get', 'llen'],
    ]);
    const length = choice.one(form === 'pipeline' ? [1, 30, 150] : [1, 3, 10]);
    const lines = Array.from({ length }, () => [choice.one(names), choice.one(KEYS)]);
    const expected = `[${lines.map((words) => model.run(words)).join(' ')}]`;
    const script = [['eval', RUNS_ALL, '0', ...lines.flat()]];
    const commands = form === 'pipeline' ? lines : form === 'script' ? script : [['multi'], ...lines, ['exec']];
    for (const words of commands) if (!lines.includes(words)) model.count(words[0]);
    const replies = await lab.send(commands, choice.one(['a', 'b']));
    const text = textOf(form === 'pipeline' ? replies : replies.at(-1)!);
    lab.require(text === expected, `the ${form} ${lines.join(' ')} gets\n  ${text}\ninstead of\n  ${expected}`);
  }
}

/** The calls of a key count for its slot and for its shard. The empty key has slot 0. */
async function checkShardLoads(lab: Lab): Promise<void> {
  await lab.play(`
    CONFIG SET cluster-slot-stats-enabled yes; FLUSHALL; CONFIG RESETSTAT
    WAIT 20
    SET "" 12345
    MGET "" a
    CLUSTER SLOT-STATS SLOTSRANGE 0 1
      → [[0 [key-count 1 … network-bytes-in 44 network-bytes-out 15]] [1 [key-count 0 cpu-usec 0 …in 0 …out 0]]]`);
  const readTimes = async (): Promise<string[]> =>
    textOf(await lab.call('INFO shards')).match(/(busy|latch_held)_usec=\d+/g)!;
  for (const [commands, expected] of [
    ['APPEND "" x; '.repeat(12), /^0(,1)?$/],
    ['STRLEN ""\n'.repeat(4), /^0$/],
    ['SET "" 1\n'.repeat(4), /^0,1$/],
  ] as const) {
    const before = await readTimes();
    await lab.play(commands);
    const changed = (await readTimes()).flatMap((time, i) => (time === before[i] ? [] : i));
    lab.require(expected.test(changed.join()), `${commands} changes the times [${changed}] of INFO shards`);
  }
}

/** While reading the clock takes 2 ms, each call is slow. It must be reported once, whether it is timed or not. */
async function checkQuickCommands(lab: Lab): Promise<void> {
  const { scheduler, plan } = lab.run;
  await lab.play(`
    CONFIG SET slowlog-log-slower-than 1000 latency-monitor-threshold 1; SLOWLOG RESET; LATENCY RESET
    b: BLPOP q 0 → later`);
  Object.assign(scheduler, { pace: { ...plan.pace, clockReadMs: 2 } });
  await lab.play(`${'STRLEN quick\n'.repeat(24)}RPUSH q 1\nb: → [q 1]`);
  Object.assign(scheduler, { pace: plan.pace });
  const entries = textOf(await lab.call('SLOWLOG GET -1')).split('[STRLEN quick]').length - 1;
  lab.require(entries === 24, `SLOWLOG has ${entries} of the 24 calls`);
  await lab.play('LATENCY HISTORY fast-command; LATENCY HISTORY command-unblocking → [[…]]; [[…]]');
}

/** Called while a worker waits for the runs that it has sent. */
let whileSenderWaits = (): void => {};
const awaitResults = RunSender.prototype['awaitResults'];
RunSender.prototype['awaitResults'] = function (this: RunSender) {
  whileSenderWaits();
  awaitResults.call(this);
};

export const STATISTICS_DRILLS: Record<string, Drill> = {
  async counters(lab, choice) {
    await lab.start({ appendonly: choice.one(['yes', 'no']), shards: choice.one(['1', '4', '16']) });
    const model = new Model();
    await lab.play('b: PING\nCONFIG RESETSTAT');
    const forms = Array.from({ length: 24 }, () => choice.one(['pipeline', 'transaction', 'script']));
    await runCounters(lab, choice, model, forms);
    await lab.play(`INFO → ${model.fields}`);
    const { cmdstat_incr: calls, latency_percentiles_usec_incr: percentiles } = await lab.info();
    lab.require(/usec=[1-9]/.test(calls) && /^p50=/.test(percentiles), `INCR has no time: ${calls} ${percentiles}`);
    await lab.play(`
      CONFIG RESETSTAT; GET; NOVEL; EVAL "return redis.call('GET')" 0; EVAL "return redis.pcall('NOVEL')" 0 → …
      INFO → cmdstat_get:calls=0,…rejected_calls=2,failed_calls=0…
      INFO → cmdstat_eval:calls=2,…failed_calls=2… errorstat_ERR:count=4
      b: GET a; GET b; GET c; STRLEN d
      CLIENT LIST → …cmd=strlen…`);
    await lab.play(`
      c: ${'GET a; '.repeat(5)}EVAL "redis.call('GET', 'a')" 0; MULTI; GET a; EXEC
      c: CLIENT INFO → … tot-cmds=10…`);
    await checkShardLoads(lab);
    await checkQuickCommands(lab);
  },

  /** The sender of a run spins, so the owner of its shard gets its turn from there. */
  async 'cross-shard ring'(lab, choice) {
    await lab.start({ 'cross-shard': 'ring', shards: '8', workers: '2', appendonly: 'yes', appendfsync: 'always' });
    const { scheduler } = lab.run;
    const { workers, process } = lab.server.life;
    const loops = [...process.threads].filter(({ loop }) => loop.name === 'shard');
    let answersAll = false;
    whileSenderWaits = () => {
      for (const worker of workers) {
        const { loop } = loops.find(({ host }) => host.files === worker.host.files)!;
        if (loop !== scheduler.current && process.ending === null && (answersAll || choice.chance(0.2)))
          scheduler.runAs(loop, scheduler.task, worker.dispatcher['inbox'].receive);
      }
    };
    const model = new Model();
    await lab.play('b: PING\nCONFIG RESETSTAT');
    await runCounters(lab, choice, model, Array(8).fill('pipeline'));
    await lab.play(`INFO → ${model.fields}`);
    answersAll = true;
    const long = 'x'.repeat(choice.one([100, 12_000]));
    const each = (line: (key: string) => string): string => KEYS.map(line).join('; ');
    await lab.play(`
      SELECT 2; ${each((key) => `SET ${key} ${long}${key}`)}; CLIENT SETNAME sender
      CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 999
      WAIT 250
      CONFIG RESETSTAT; SLOWLOG RESET
      ${`${each((key) => `GET ${key}`)}; `.repeat(4)}${each((key) => `HGETALL no${key}`)}
        → ${`${each((key) => long + key)}; `.repeat(4)}${each(() => '[]')}`);
    const entries = ((await lab.call('SLOWLOG GET -1')) as unknown[][]).filter((entry) => entry[5] === 'sender');
    lab.require(entries.length === 5 * KEYS.length + 1, `SLOWLOG has ${entries.length} entries of the client`);
    await lab.play(each((key) => `APPEND ${key} y; PEXPIRE ${key} 999000`));
    lab.require(Number((await lab.info())['forwarded_commands']) > 0, 'no command is forwarded');
    await lab.expectDurable();
    whileSenderWaits = () => {};
  },

  async 'logs of commands'(lab) {
    await lab.start();
    const long = 'x'.repeat(20_000);
    const hashes = (name: string): string => [...'abcd'].map((key) => `${name} ${key} f`).join('; ');
    await lab.play(`
      CLIENT SETNAME me; CONFIG SET slowlog-log-slower-than 0; SLOWLOG LEN → OK; OK; 1
      SLOWLOG RESET; ${hashes('HGET')}; MULTI; INCR n; EXEC
      EVAL "redis.call('INCR', 'm')" 0; ACL SETUSER u >secret
      SLOWLOG GET 3 → [[… [ACL SETUSER (redacted) (redacted)] … me…] [… [EVAL …] … me…] [… [INCR m] …]]
      SLOWLOG LEN → 11
      CONFIG SET slowlog-log-slower-than 200000 latency-monitor-threshold 200; SLOWLOG RESET; LATENCY RESET
      DEBUG SLEEP 0.3; GET n; SLOWLOG GET → OK; 1; [[… 3… [DEBUG SLEEP 0.3] …]]
      LATENCY LATEST → [[command … 3… 3…]]
      b: BLPOP q 0.3 → nil
      SLOWLOG LEN → 1
      CONFIG SET commandlog-request-larger-than 19000 commandlog-reply-larger-than 19000
      SET long ${long}; STRLEN long; GET long; EVAL "redis.call('GET', 'long')" 0; MULTI; GET long; EXEC
      COMMANDLOG LEN large-request; COMMANDLOG GET 9 large-reply → 1; [[… [EXEC] …] [… 20010 [GET long] …]]
      CONFIG SET commandlog-reply-larger-than 7; COMMANDLOG RESET large-reply; GET n; STRLEN n
      COMMANDLOG GET 9 large-reply → [[… 7 [GET n] …]]
      CONFIG SET commandlog-reply-larger-than 8; COMMANDLOG RESET large-reply; GET n
      COMMANDLOG LEN large-reply → 0
      CONFIG SET slowlog-log-slower-than 0; ${'GET n; '.repeat(20)}SLOWLOG RESET; ${'GET n; '.repeat(20)}SLOWLOG LEN → …; 21
      CONFIG SET slowlog-log-slower-than -1 latency-monitor-threshold 0; SLOWLOG RESET; LATENCY RESET; DEBUG SLEEP 0.01
      SLOWLOG LEN; LATENCY LATEST → 0; []
      HOTKEYS START METRICS 2 CPU NET COUNT 1; GET n; GET long; GET n; HOTKEYS STOP
      HOTKEYS GET → …by-net-bytes [long 200…]…
      c: MONITOR
      CONFIG GET hz; SELECT 1; MULTI; EVAL "redis.call('SELECT', 2)" 0; EXEC; AUTH u secret; RESET → …
      c: → … [1 192.0.2.100:…] "SELECT" "1"
      c: → … [1 192.0.2.100:…] "MULTI"
      c: → … "EVAL" …
      c: → … [2 lua] "SELECT" "2"
      c: → … [1 192.0.2.100:…] "EXEC"
      c: → … "AUTH" "(redacted)" "(redacted)"
      c: → … [0 192.0.2.100:…] "RESET"`);
  },
};
