/** A master whose replicas are scripts: they lag, fall silent, speak another dialect, or refuse a failover. */
import type { Server } from '../server.ts';
import { type Bench, type Drill, OWN_IP } from './bench.ts';
import { filler } from './sample.ts';
import type { Wire } from './wire.ts';

const REPLICA_PORT = 7000;
export const SKEIN = 'capa eof capa psync2 capa skein';
const [REDIS_8, VALKEY_9, UNNAMED] = ['capa rdb-channel-repl', 'version 9.0.0', 'capa psync2'];

export class Replica {
  readonly link: Wire;
  id = '';
  offset = 0;
  /** The last snapshot. */
  rdb = '';
  private readonly bench: Bench;

  /** Sends the options of REPLCONF and the request. */
  constructor(bench: Bench, master: Server, options: string, request = 'PSYNC ? -1') {
    this.bench = bench;
    this.link = bench.connect(master);
    this.link.send(`REPLCONF listening-port ${REPLICA_PORT} ${options}`, request);
  }

  async answer(): Promise<string> {
    await this.link.gets('OK');
    return this.link.line();
  }

  /** Receives the snapshot and, with `goesOnline`, acknowledges it. */
  async load(goesOnline = true): Promise<this> {
    const { bench, link } = this;
    let line = await this.answer();
    if (!line.startsWith('$')) {
      bench.check('the reply to PSYNC', line, /^\+FULLRESYNC [0-9a-f]{40} \d+( \S+)?$/);
      [this.id, this.offset] = [line.split(' ')[1], Number(line.split(' ')[2])];
      line = await link.line();
    }
    bench.check('the header', line, /^\$(\d+|EOF:.{40})$/);
    this.rdb = await (line.startsWith('$EOF') ? link.through(line.slice(5)) : link.bytes(Number(line.slice(1))));
    bench.check('the snapshot', this.rdb, /^(REDIS|VALKEY)\d+.*\xff.{8}(.{40})?$/s);
    if (goesOnline) this.acknowledge();
    return this;
  }

  /** Reads the stream up to a command that matches. */
  async readUpTo(pattern: RegExp): Promise<void> {
    for (let command = ''; !pattern.test(command);) {
      const { taken } = this.link;
      command = await this.link.command();
      this.offset += this.link.taken - taken;
    }
  }

  acknowledge(rest = ''): void {
    this.link.send(`REPLCONF ACK ${this.offset}${rest}`);
  }

  close(): void {
    this.link.endpoint.close();
  }
}

async function countReplicas(bench: Bench, master: Server): Promise<void> {
  const shows = (fields: Parameters<Bench['shows']>[2]) => bench.shows(master, 'replication', fields);
  bench.begin('WAIT and min-replicas-to-write');
  await shows({
    repl_backlog_active: 0,
    repl_backlog_histlen: 0,
    repl_backlog_first_byte_offset: 0,
    min_slaves_good_slaves: null,
  });
  await bench.configure(master, { 'min-replicas-to-write': '1', 'min-replicas-max-lag': '1' });
  await bench.expect(master, ['SET k 1', /^NOREPLICAS/], ['GET k', null]);
  const replica = await new Replica(bench, master, `${SKEIN} ip-address own`).load();
  const line = (): RegExp => RegExp(`^ip=own,port=${REPLICA_PORT},state=online,offset=${replica.offset},lag=0$`);
  await shows({ connected_slaves: 1, slave0: line(), min_slaves_good_slaves: 1, repl_lag_holds_writes: null });
  await bench.logs(
    master,
    /Replica own:7000 asks for sync/,
    /Starting BGSAVE for SYNC/,
    /with replica own:7000 succeeded/,
  );
  let fromMs = bench.nowMs;
  await bench.eventually(master, 'SET k 1', 'OK');
  bench.took('the first write', fromMs, 0, 50);
  await bench.expect(
    master,
    ['WAIT 1 20', 0],
    ['WAIT 0 0', 0],
    ['WAITAOF 0 0 0', '[ 0, 0 ]'],
    ['WAITAOF 1 0 0', /appendonly is disabled/],
  );
  bench.at(master).send('SET k 2', 'WAIT 1 0', 'WAITAOF 0 1 0');
  await bench.at(master).gets('OK');
  await replica.readUpTo(/^SET k 2/i);
  await replica.readUpTo(/^REPLCONF GETACK/);
  await bench.at(master).staysSilent(5);
  replica.acknowledge();
  await bench.at(master).gets(1);
  await bench.at(master).staysSilent(5);
  replica.acknowledge(` FACK ${replica.offset}`);
  await bench.at(master).gets('[ 0, 1 ]');
  await bench.expect(master, [
    'ROLE',
    RegExp(`^\\[ 'master', \\d+, \\[ \\[ 'own', '7000', '${replica.offset}' ] ] ]$`),
  ]);
  replica.acknowledge(' STOPPED 1');
  await bench.eventually(master, 'DEL missing', /^NOREPLICAS/);
  replica.acknowledge();
  await bench.eventually(master, 'DEL missing', 0);

  bench.begin('a replica that falls silent');
  await bench.configure(master, { 'repl-timeout': '3', 'repl-ping-replica-period': '1', 'repl-backlog-ttl': '2' });
  fromMs = bench.nowMs;
  await replica.readUpTo(/^PING$/i);
  bench.took('the ping', fromMs, 0, 2100);
  await shows({ min_slaves_good_slaves: 0, connected_slaves: 1 });
  bench.took('the lag', fromMs, 950, 2700);
  await replica.link.ends();
  bench.took('the timeout', fromMs, 2950, 4100);
  fromMs = bench.nowMs;
  await bench.expect(master, ['DEL missing', /^NOREPLICAS/]);
  await bench.logs(
    master,
    /^# Disconnecting timedout replica \(streaming sync\)/,
    /Connection with replica own:7000 lost/,
  );
  await bench.configure(master, { 'min-replicas-max-lag': '0' });
  await bench.expect(master, ['DEL missing', 0]);
  await shows({ repl_backlog_active: 1, min_slaves_good_slaves: null });
  await shows({ repl_backlog_active: 0, master_replid: RegExp(`^(?!${replica.id})`) });
  // The server looks once a second, and counts from its last look at a replica.
  bench.took('repl-backlog-ttl', fromMs, 950, 3900);
}

async function useBacklog(bench: Bench, master: Server): Promise<void> {
  const overflow = async (): Promise<void> => {
    for (let i = 0; i < 5; i++) await bench.expect(master, [['SET', 'big', filler(30_000)], 'OK']);
  };
  bench.begin('the bounds of the backlog');
  await bench.configure(master, { 'repl-backlog-size': '16kb' });
  const first = await new Replica(bench, master, SKEIN).load();
  await bench.expect(master, ['SET k 1', 'OK']);
  await first.readUpTo(/^SET k 1/i);
  first.close();
  await bench.shows(master, 'replication', { connected_slaves: 0, master_repl_offset: first.offset });
  const info = await bench.at(master).info('replication');
  const oldest = Number(info['repl_backlog_first_byte_offset']);
  bench.check('the length', info['repl_backlog_histlen']!, first.offset + 1 - oldest);
  for (const [id, offset, answer] of [
    [first.id, oldest, `+CONTINUE ${first.id}`],
    [first.id, first.offset + 1, `+CONTINUE ${first.id}`],
    [first.id, first.offset + 2, /^\+FULLRESYNC/],
    [first.id, oldest - 1, /^\+FULLRESYNC/],
    ['0'.repeat(40), oldest, /^\+FULLRESYNC/],
  ] as const) {
    const replica = new Replica(bench, master, SKEIN, `PSYNC ${id} ${offset}`);
    bench.check(`the reply to PSYNC ${offset}`, await replica.answer(), answer);
    replica.close();
  }
  await bench.shows(master, 'stats', { sync_full: 4, sync_partial_ok: 2, sync_partial_err: 3 });
  await bench.logs(
    master,
    /Partial resynchronization not accepted/,
    /Partial resynchronization request from .* accepted/,
  );

  bench.begin('the limits of options, and commands from a replica');
  await bench
    .connect(master)
    .expect(
      ['REPLCONF listening-port 65535', 'OK'],
      ['REPLCONF listening-port 65536', /^ERR value is not an integer/],
      [`REPLCONF ip-address ${'a'.repeat(255)}`, 'OK'],
      [`REPLCONF ip-address ${'a'.repeat(256)}`, /too long: 256 bytes$/],
      ['REPLCONF ip-address a,b', /is not an address$/],
      ...[-1, 65_536].map((port) => [`REPLICAOF ${OWN_IP} ${port}`, 'ERR Invalid master port'] as const),
    );
  master.provoked = /This master is sending an error to its replica/;
  for (const [command, error] of [
    ['GET k', "can't interact with the keyspace"],
    ['CLIENT ID', 'can only send REPLCONF'],
  ]) {
    const talker = new Replica(bench, master, SKEIN, `PSYNC ${first.id} ${first.offset + 1}`);
    await talker.answer();
    talker.link.send(command);
    await talker.link.ends();
    talker.link.hasNoInput();
    await bench.logs(master, RegExp(`sending an error to its replica: 'ERR Replica ${error}'`), /generated a reply/);
  }
  master.provoked = null;

  bench.begin('SYNC and backups');
  await bench.expect(
    master,
    [['FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() end)"], 'lib'],
    ['SET aKey 1', 'OK'],
  );
  const old = await new Replica(bench, master, UNNAMED, 'SYNC').load(false);
  await bench.expect(master, ['SET k 2', 'OK']);
  await old.readUpTo(/^SET k 2/i);
  old.close();
  for (const [filter, content] of [
    ['', 'true true'],
    [' rdb-filter-only functions', 'false true'],
    [' rdb-filter-only ""', 'false false'],
  ]) {
    const backup = await new Replica(bench, master, `capa eof rdb-only 1${filter}`, 'SYNC').load(false);
    bench.check('the keys and libraries', `${backup.rdb.includes('aKey')} ${backup.rdb.includes('name=lib')}`, content);
    await backup.link.ends();
  }

  bench.begin('a replica joins a snapshot that is being saved');
  await bench.configure(master, { 'repl-diskless-sync': 'no', 'rdb-key-save-delay': '60000000' });
  const loads: Promise<Replica>[] = [];
  for (const key of ['earlier', 'later']) {
    const replica = new Replica(bench, master, SKEIN);
    loads.push(replica.load());
    await bench.until('FULLRESYNC', () => (replica.id === '' ? 'none' : null));
    await bench.expect(master, [`SET ${key} 1`, 'OK']);
  }
  await bench.configure(master, { 'rdb-key-save-delay': '0' });
  for (const replica of await Promise.all(loads)) {
    await replica.readUpTo(/^SET earlier/i);
    replica.close();
  }
  await bench.shows(master, 'replication', { connected_slaves: 0 });

  bench.begin('replicas that share a snapshot');
  await bench.configure(master, {
    'repl-diskless-sync': 'yes',
    'repl-diskless-sync-delay': '1',
    'repl-diskless-sync-max-replicas': '2',
  });
  const early = new Replica(bench, master, SKEIN);
  await bench.shows(master, 'replication', { connected_slaves: 1, slave0: /state=wait_bgsave/ });
  await bench.expect(master, [`FAILOVER TO ${OWN_IP} ${REPLICA_PORT}`, /is not online/], ['ROLE', /, \[] ]$/]);
  await bench.pause(150);
  bench.require(!bench.hasLogged(master, /Starting BGSAVE/), 'the transfer does not wait for more replicas');
  let fromMs = bench.nowMs;
  const late = new Replica(bench, master, SKEIN);
  await Promise.all([early.load(), late.load()]);
  bench.took('the transfer', fromMs, 0, 300);
  await bench.logs(master, /target: replicas sockets/, /2 replicas still up/);
  late.close();
  await bench.shows(master, 'replication', { connected_slaves: 1 });

  bench.begin('repl-lag-limit');
  await bench.configure(master, { 'repl-lag-limit': '16kb', 'repl-diskless-sync-delay': '0' });
  const writer = bench.connect(master);
  for (let i = 0; i < 8; i++) writer.send(['SET', 'big', filler(30_000)]);
  await bench.shows(master, 'replication', { repl_lag_holds_writes: 1 });
  await bench.expect(master, ['GET k', 2]);
  writer.send('SET k 3');
  await bench.pause(20);
  await bench.expect(master, ['GET k', 2]);
  for (let i = 0; i < 8; i++, early.acknowledge()) await early.readUpTo(/^SET big/i);
  await bench.eventually(master, 'GET k', 3);
  await bench.shows(master, 'replication', { repl_lag_holds_writes: 0 });
  await bench.configure(master, { 'repl-lag-limit': '0' });

  bench.begin('the output buffer limits');
  await bench.configure(master, { 'client-output-buffer-limit': 'replica 20kb 0 0' });
  await overflow();
  await bench.logs(master, /is disconnected: it is \d+ bytes behind \(client-output-buffer-limit replica\)/);
  await bench.configure(master, { 'client-output-buffer-limit': 'replica 0 2kb 1' });
  await new Replica(bench, master, SKEIN).load();
  fromMs = bench.nowMs;
  await overflow();
  await bench.shows(master, 'stats', { client_output_buffer_limit_disconnections: 2 });
  bench.took('the soft limit', fromMs, 1000, 2800);
}

async function speakDialects(bench: Bench, master: Server): Promise<void> {
  const shows = (fields: Parameters<Bench['shows']>[2]) => bench.shows(master, 'replication', fields);
  const expire = ['HPEXPIREAT h 4000000000000 FIELDS 1 a', '[ 1 ]'] as const;
  const leave = async (...replicas: Replica[]): Promise<void> => {
    for (const replica of replicas) replica.close();
    await shows({ connected_slaves: 0 });
  };
  /** Checks whether WAIT counts a replica that has acknowledged a write. */
  const counts = async (replica: Replica, count: number): Promise<void> => {
    await bench.expect(master, ['SET mark 1', 'OK']);
    await replica.readUpTo(/^SET mark/i);
    replica.acknowledge();
    await shows({ slave0: RegExp(`offset=${replica.offset},`) });
    await bench.expect(master, ['WAIT 1 10', count]);
  };
  bench.begin('the first replica chooses the dialect');
  await bench.expect(master, ['HSET h a 1', 1]);
  const valkey = await new Replica(bench, master, VALKEY_9).load();
  await shows({ repl_dialect: 'valkey-9' });
  bench.check(
    'the reply',
    await new Replica(bench, master, REDIS_8).answer(),
    /^-NOMASTERLINK .* which redis-8 cannot read/,
  );
  await bench.logs(master, /^# Replica \S+ is refused: the stream has the dialect valkey-9/);
  await counts(valkey, 1);
  await leave(valkey);
  const redis = await new Replica(bench, master, REDIS_8).load();
  await shows({ repl_dialect: 'redis-8', repl_dialect_needed: null });
  await bench.expect(master, expire);
  await redis.readUpTo(/^HPEXPIREAT h 4000000000000/i);
  await counts(redis, 1);
  await leave(redis);
  const resumed = new Replica(bench, master, REDIS_8, `PSYNC ${redis.id} ${redis.offset + 1}`);
  bench.check('the reply', await resumed.answer(), '+CONTINUE');
  await leave(resumed);

  bench.begin('a replica without a version is stopped at newer data');
  await new Replica(bench, master, UNNAMED).link.ends();
  await bench.logs(master, /^# The snapshot for replicas is not complete: a replica does not announce its version/);
  await shows({ repl_dialect_needed: 1 });
  bench.check('the reply', await new Replica(bench, master, UNNAMED).answer(), /^-NOMASTERLINK .* Set repl-dialect/);

  bench.begin('a configured dialect omits data');
  await bench.configure(master, { 'repl-dialect': 'redis-7' });
  await shows({ repl_dialect: 'redis-7', repl_dialect_needed: null });
  const lacking = await new Replica(bench, master, REDIS_8).load();
  await bench.logs(master, /supports the dialect redis-8, but receives only the data that redis-7 can represent/);
  await bench.shows(master, 'stats', { dialect_omissions: /^[1-9]/ });
  await counts(lacking, 0);
  await bench.expect(master, ['FAILOVER', /^ERR FAILOVER would lose data/], ['HPERSIST h FIELDS 1 a', '[ 1 ]']);
  await bench.configure(master, { 'repl-dialect': 'redis-7.4' });
  await lacking.link.ends();
  const warned = await new Replica(bench, master, UNNAMED).load();
  await bench.logs(
    master,
    /did not announce its server version, and will fail unless it supports the dialect redis-7.4/,
  );
  await leave(warned);

  bench.begin('newer data in the stream');
  await bench.configure(master, { 'repl-dialect': 'auto' });
  const unnamed = await new Replica(bench, master, UNNAMED).load();
  await counts(unnamed, 1);
  await bench.expect(master, expire);
  await unnamed.link.ends();
  await shows({ repl_dialect_needed: 1 });
  await bench.logs(master, /is disconnected: a replica does not announce its version/);

  bench.begin('keys expire while their master is down');
  await bench.expect(master, ['FLUSHALL', 'OK']);
  const patient = await new Replica(bench, master, SKEIN).load();
  await bench.expect(master, ['SET kept 1 EX 999', 'OK'], ['SELECT 15', 'OK'], ['SET brief 1 EX 99', 'OK']);
  await patient.readUpTo(/^SET brief/i);
  await leave(patient);
  master.downMs = Number.MAX_SAFE_INTEGER;
  master.life.isStopping = true;
  bench.at(master).send('SHUTDOWN SAVE');
  await bench.until('the exit', () => (master.life.ending === null ? 'it runs' : null));
  master.machine.clockOffsetMs += 100_000;
  await bench.restart(master);
  await bench.shows(master, 'persistence', { rdb_last_load_keys_expired: 1, rdb_last_load_keys_loaded: 1 });
  await bench.shows(master, 'keyspace', { db0: /^keys=1,/, db15: null });
  const returned = new Replica(bench, master, SKEIN, `PSYNC ${patient.id} ${patient.offset + 1}`);
  bench.check('the reply', await returned.answer(), /^\+CONTINUE/);
  for (const command of [/^SELECT 15$/i, /^DEL brief$/i]) await returned.readUpTo(command);
}

async function refuseFailovers(bench: Bench, master: Server): Promise<void> {
  const accept = bench.listen(REPLICA_PORT);
  const writer = bench.connect(master);
  const state = (name: string, role: string) =>
    bench.shows(master, 'replication', { master_failover_state: name, role });
  /** Plays the target up to its promotion. */
  const promotion = async (): Promise<Wire> => {
    const link = await accept();
    let command: string;
    while (!(command = await link.command()).startsWith('PSYNC')) link.write('+OK\r\n');
    bench.check('the request', command, /^PSYNC \w{40} \d+ FAILOVER$/);
    return link;
  };
  const force = async (): Promise<Wire> => {
    await new Replica(bench, master, SKEIN).load();
    await bench.shows(master, 'replication', { connected_slaves: 1, slave0: /online/ });
    await bench.expect(master, ['SET k 1', 'OK'], ['FAILOVER FORCE TIMEOUT 40', /requires both a timeout and target/]);
    const fromMs = bench.nowMs;
    await bench.expect(master, [`FAILOVER TO ${OWN_IP} ${REPLICA_PORT} FORCE TIMEOUT 40`, 'OK']);
    await state('waiting-for-sync', 'master');
    writer.send('INCR k');
    const link = await promotion();
    bench.took('the timeout', fromMs, 40, 100);
    await state('failover-in-progress', 'slave');
    await writer.staysSilent(1);
    return link;
  };
  const endReplicas = async (): Promise<void> => {
    await bench.at(master).call('CLIENT KILL TYPE replica');
    await bench.shows(master, 'replication', { connected_slaves: 0 });
  };
  bench.begin('a failover is aborted while it waits');
  await new Replica(bench, master, SKEIN).load();
  await bench.shows(master, 'replication', { slave0: /online/ });
  await bench.expect(master, ['SET k 1', 'OK'], ['FAILOVER', 'OK']);
  await state('waiting-for-sync', 'master');
  await bench.expect(master, ['FAILOVER ABORT', 'OK']);
  await state('no-failover', 'master');
  await writer.expect(['INCR k', 2]);
  await endReplicas();

  bench.begin('the target refuses');
  (await force()).write('-NOPERM no\r\n');
  await writer.gets(2);
  await state('no-failover', 'master');
  await bench.logs(
    master,
    /FAILOVER requested/,
    /time out exceeded, failing over/,
    /FAILOVER has failed: Failover target rejected/,
  );
  await endReplicas();

  bench.begin('the reply of the target is lost');
  (await force()).endpoint.close();
  const retry = await promotion();
  retry.write("-ERR PSYNC FAILOVER can't be sent to a master.\r\n");
  bench.check('the request', await retry.command(), /^PSYNC \w{40} \d+$/);
  retry.write(`+FULLRESYNC ${'f'.repeat(40)} 0\r\n`);
  await bench.logs(master, /the FAILOVER target is a master, but may lack writes/);
  await writer.staysSilent(1);
  await bench.expect(master, ['FAILOVER ABORT', 'OK']);
  await writer.gets(2);
  await state('no-failover', 'master');
  await endReplicas();

  bench.begin('a shutdown with a replica that lags');
  await bench.configure(master, { 'shutdown-timeout': '1' });
  const replica = await new Replica(bench, master, SKEIN).load();
  await bench.shows(master, 'replication', { slave0: /online/ });
  await bench.expect(master, ['SET k 5', 'OK']);
  const fromMs = bench.nowMs;
  master.downMs = Number.MAX_SAFE_INTEGER;
  master.stop();
  await replica.readUpTo(/^REPLCONF GETACK/);
  writer.send('INCR k');
  await writer.staysSilent(20);
  const catchesUp = bench.choice.chance(0.5);
  if (catchesUp) replica.acknowledge();
  await replica.link.ends();
  bench.took('the shutdown', fromMs, catchesUp ? 0 : 990, catchesUp ? 400 : 1400);
  await bench.logs(master, RegExp(`${+catchesUp} of 1 replicas are in sync`), /ready to exit/);
  bench.require(bench.hasLogged(master, /^# Lagging replica/) !== catchesUp, 'the warning is wrong');
  await bench.until('the exit', () => (master.life.ending === null ? 'it runs' : null));
}

/** Each script has a master of its own. */
function drillOf(...scripts: ((bench: Bench, master: Server) => Promise<void>)[]): Drill {
  const common = { 'repl-diskless-sync-delay': '0', 'repl-ping-replica-period': '100' };
  return {
    servers: (choice) => scripts.map(() => ({ ...common, 'repl-diskless-sync': choice.one(['yes', 'no']) })),
    async script(bench, ...masters) {
      for (const [i, script] of scripts.entries()) {
        if (i > 0) bench.kill(masters[i - 1]);
        await bench.start(masters[i]);
        await script(bench, masters[i]);
      }
    },
  };
}

export const REPLICA_DRILLS = {
  'replicas that fall silent or lag': drillOf(countReplicas, useBacklog),
  'replicas that refuse a failover or have other dialects': drillOf(refuseFailovers, speakDialects),
};
