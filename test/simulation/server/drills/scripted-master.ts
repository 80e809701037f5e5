/** A replica whose master is a script: it fails in the handshake, falls silent, or sends what cannot be applied. */
import { LF } from '../../../../src/resp/ascii.ts';
import { decodeReply, replyEnd } from '../../../support/reply-reader.ts';
import type { Server } from '../server.ts';
import type { Endpoint, Network } from '../world/network.ts';
import { type Bench, type Drill, OWN_IP } from './bench.ts';
import { type Command, frames, type Wire } from './wire.ts';

export const MASTER_PORT = 7000;
const MARK = 'm'.repeat(40);
const ERROR_FILE = '/data/dump.rdb.apply-error';

/** Returns an RDB file without a checksum. Its one key is `loaded`, whose value has the given type code. */
const rdbOf = (value: string, type = '\x00'): string =>
  `REDIS0009\xfe\x00${type}\x06loaded${String.fromCharCode(value.length)}${value}\xff${'\0'.repeat(8)}`;

/**
 * Plays a master for a drill without a Bench. It sends a snapshot with these keys to the first replica, and accepts no
 * other. The sync has ended once the replica has acknowledged it or closed the connection.
 */
export function offerSnapshot(network: Network, keys: string[]): { hasEnded(): boolean; close(): void } {
  const entries = keys.map((key) => `\x00${String.fromCharCode(key.length)}${key}\x011`);
  const rdb = `REDIS0009\xfe\x00${entries.join('')}\xff${'\0'.repeat(8)}`;
  let link: Endpoint | undefined;
  let input: Buffer = Buffer.alloc(0);
  let isAcknowledged = false;
  const answer = (endpoint: Endpoint): void => {
    if (endpoint.hasInput) input = Buffer.concat([input, endpoint.read(Infinity)]);
    for (let end: number; (end = replyEnd((input = withoutKeepalives(input)), 0)) > 0; input = input.subarray(end)) {
      const [name, option] = decodeReply(input.subarray(0, end)) as string[];
      const reply = name === 'PSYNC' ? `+FULLRESYNC ${'f'.repeat(40)} 0\r\n$${rdb.length}\r\n${rdb}` : '+OK\r\n';
      if (option === 'ACK') isAcknowledged = true;
      else endpoint.write(Buffer.from(reply, 'latin1'));
    }
  };
  const stopListening = network.listen(OWN_IP, MASTER_PORT, (endpoint) => {
    stopListening();
    link = endpoint;
    endpoint.onChange = () => answer(endpoint);
  });
  return {
    hasEnded: () => isAcknowledged || (link !== undefined && (link.hasInputEnded || link.error !== null)),
    close() {
      stopListening();
      link?.close();
    },
  };
}

const withoutKeepalives = (input: Buffer): Buffer => (input[0] === LF ? withoutKeepalives(input.subarray(1)) : input);

class Master {
  readonly bench: Bench;
  readonly replica: Server;
  link!: Wire;
  id = '';
  /** The end of the stream that the replica can apply. */
  offset = 0;
  /** The commands of the last handshake. */
  greeting: string[] = [];
  private readonly accept: () => Promise<Wire>;
  private syncs = 0;

  constructor(bench: Bench, replica: Server) {
    this.bench = bench;
    this.replica = replica;
    this.accept = bench.listen(MASTER_PORT);
  }

  /** Makes the server a replica anew, so that it connects without a delay. */
  async attach(): Promise<void> {
    await this.bench.expect(this.replica, ['REPLICAOF NO ONE', 'OK']);
    await this.bench.eventually(this.replica, 'DEL missing', 0);
    await this.bench.expect(this.replica, [`REPLICAOF ${OWN_IP} ${MASTER_PORT}`, 'OK']);
  }

  /** Accepts a connection, and answers its commands until one begins with `last`. Resolves with that command. */
  async greet(last = 'PSYNC', server = 'redis 7.2.0'): Promise<string> {
    const [name, version] = server.split(' ');
    this.link = await this.accept();
    for (this.greeting = []; ;) {
      const command = await this.link.command();
      this.greeting.push(command);
      if (command.startsWith(last)) return command;
      this.link.write(command === 'HELLO' ? frames(['server', name, 'version', version, 'mode', '']) : '+OK\r\n');
    }
  }

  announceSnapshot(): void {
    this.id = String(++this.syncs).padStart(40, 'f');
    this.offset = 1000 * this.syncs;
    this.link.write(`\n+FULLRESYNC ${this.id} ${this.offset}\r\n\n`);
  }

  /** Answers PSYNC with a snapshot, and waits until the replica is online. */
  async fullSync(): Promise<void> {
    const { bench, link } = this;
    this.announceSnapshot();
    const rdb = rdbOf(this.id);
    const bytes = bench.choice.chance(0.5) ? `$${rdb.length}\r\n${rdb}` : `$EOF:${MARK}\r\n${rdb}${MARK}`;
    const split = bench.choice.between(1, bytes.length - 1);
    link.write(bytes.slice(0, split));
    await bench.pause(2);
    link.write(bytes.slice(split));
    await this.acknowledges();
    await bench.expect(this.replica, ['GET loaded', this.id], ['DBSIZE', 1]);
    await this.isHealthy();
  }

  /** Expects a request to continue at the last good offset, and grants it. */
  async partialSync(): Promise<void> {
    this.bench.check('the request', await this.greet(), `PSYNC ${this.id} ${this.offset + 1}`);
    this.link.write('+CONTINUE\r\n');
  }

  /** Sends commands that the replica can apply. */
  stream(...commands: Command[]): void {
    this.link.send(...commands);
    this.offset += frames(...commands).length;
  }

  /** Waits for an acknowledgement of the offset. It must not need the replica's periodic one. */
  async acknowledges(rest = '', earlier = this.offset): Promise<void> {
    const wanted = RegExp(`^REPLCONF ACK (${earlier}|${this.offset})( FACK \\d+)?${rest}$`);
    const fromMs = this.bench.nowMs;
    for (let ack = ''; !wanted.test(ack); this.bench.took(`${wanted} after ${ack}`, fromMs, 0, 400))
      ack = await this.link.command();
  }

  /** Asks for an acknowledgement, which may or may not cover the question. */
  confirm(): Promise<void> {
    const { offset } = this;
    this.stream('REPLCONF GETACK *');
    return this.acknowledges('', offset);
  }

  async isHealthy(): Promise<void> {
    await this.shows({
      master_link_status: 'up',
      master_apply_error: null,
      slave_priority: 100,
      master_replid: this.id,
    });
    await this.shows({ slave_repl_offset: this.offset, slave_read_repl_offset: this.offset, master_sync_perc: null });
    await this.bench.shows(this.replica, 'health', { not_ready_reasons: '' });
    this.bench.require(!this.hasErrorFile, 'the file of the error is left');
  }

  get hasErrorFile(): boolean {
    return this.replica.machine.disk.find(ERROR_FILE) !== undefined;
  }

  shows(fields: Parameters<Bench['shows']>[2]): Promise<void> {
    return this.bench.shows(this.replica, 'replication', fields);
  }
}

/** What a replica cannot apply, and the reason that it gives. None of it may change `kept`. */
const UNAPPLIABLE: Readonly<Record<string, readonly Command[]>> = {
  "'NOTHING' .* unknown command": ['NOTHING kept'],
  "'set' .* wrong number of arguments": ['SET kept'],
  "'lpush' .* WRONGTYPE": ['LPUSH kept 1'],
  "'rename' .* no such key": ['RENAME missing kept'],
  "'select' .* has no database 16": ['SELECT 16', 'SET kept lost', 'FLUSHDB', 'SELECT 0'],
  "'incr' .* not an integer": ['MULTI', 'SET part text', 'INCR part', 'DEL part', 'EXEC'],
  "'eval' .* halfway": [['EVAL', "redis.call('SET', 'part', 1) redis.call('DEL', 'loaded') error('halfway')", '0']],
};

async function meetUnappliableWrites(master: Master, bench: Bench, replica: Server): Promise<void> {
  replica.provoked = /== CRITICAL == The command/;
  await master.attach();
  await master.greet();
  await master.fullSync();
  const turn = bench.choice.between(0, 2);
  for (const [i, [reason, commands]] of Object.entries(UNAPPLIABLE).entries()) {
    bench.begin(reason);
    master.stream('SELECT 0', 'PING', `SET kept ${i}`);
    master.link.send(...commands, 'SET later 1');
    await master.acknowledges(' STOPPED 1');
    const stopped = { master_apply_error: RegExp(reason), slave_priority: 0 };
    await master.shows({ ...stopped, master_link_status: 'up', slave_repl_offset: master.offset });
    await bench.shows(replica, 'health', { not_ready_reasons: 'replica-stopped' });
    await bench.logs(replica, RegExp(`^# Replication has stopped: .*${reason}`), /CRITICAL/);
    await bench.expect(replica, ['MGET kept part later', `[ '${i}', null, null ]`], ['EXISTS loaded', 1]);
    bench.require(master.hasErrorFile, 'no file keeps the error');
    await bench.expect(replica, ['PSYNC ? -1', /^NOMASTERLINK/]);
    const way = (i + turn) % 3;
    if (way === 0 || reason.includes('select')) {
      await bench.configure(replica, { 'replica-ignore-apply-errors': 'yes' });
      await master.partialSync();
      master.stream(...commands, 'SET later 1');
      await master.confirm();
      await bench.expect(replica, ['MGET kept later', `[ '${i}', '1' ]`]);
      await master.isHealthy();
      await bench.configure(replica, { 'replica-ignore-apply-errors': 'no' });
      master.stream('DEL later part', 'SET loaded 1');
    } else if (way === 1) {
      master.link.endpoint.close();
      await master.partialSync();
      await master.acknowledges(' STOPPED 1');
      master.stream('SET retried 1');
      await master.isHealthy();
    } else {
      await bench.expect(replica, ['CLIENT KILL TYPE master', 1]);
      await master.greet();
      await master.fullSync();
    }
    await bench.logs(replica, /^# The replication error is cleared/);
  }
  await bench.shows(replica, 'stats', { unexpected_error_replies: /^(9|1\d)$/ });

  bench.begin('a stream that is no RESP, and a restart');
  master.link.write('*1\r\n$x\r\n');
  await master.link.ends();
  bench.kill(replica);
  replica.settings = { ...replica.settings, replicaof: `${OWN_IP} 1` };
  await bench.start(replica);
  await master.shows({ master_apply_error: /^the stream of the master cannot be read/, slave_priority: 0 });
  await bench.logs(replica, /^# Before the restart this server could not follow/);
  await bench.expect(replica, ['REPLICAOF NO ONE', 'OK']);
  await bench.logs(replica, /cleared: this server is a master now/);
  bench.require(!master.hasErrorFile, 'the file of the error is left');
}

async function meetFailedSyncs(master: Master, bench: Bench, replica: Server): Promise<void> {
  const fails = async (reason: string): Promise<void> => {
    await master.link.ends();
    await bench.logs(replica, RegExp(`^# Sync with master failed: ${reason}`));
  };
  bench.begin('errors in the handshake');
  await bench.configure(replica, {
    masteruser: 'u',
    masterauth: 'p',
    'replica-announce-ip': 'own',
    'replica-announce-port': '9',
  });
  for (const [command, reason] of [
    ['PING', 'Error reply to PING'],
    ['AUTH', 'Unable to AUTH'],
    ['PSYNC', 'PSYNC: -ERR no'],
  ]) {
    await master.attach();
    await master.greet(command);
    await bench.expect(replica, ['ROLE', `[ 'slave', '${OWN_IP}', ${MASTER_PORT}, 'handshake', -1 ]`]);
    master.link.write('-ERR no\r\n');
    await fails(reason);
  }
  const introduction =
    /^PING,AUTH u p,REPLCONF listening-port 9,REPLCONF ip-address own,.*capa eof capa psync2.*version 9/;
  bench.check('the handshake', master.greeting.join(), introduction);
  await master.shows({
    master_link_status: 'down',
    master_link_down_since_seconds: -1,
    master_last_io_seconds_ago: -1,
  });
  await bench.shows(replica, 'health', { not_ready_reasons: 'replica-not-synced' });

  bench.begin('the versions of masters');
  await bench.configure(replica, { masteruser: '' });
  for (const [server, dialect] of [
    ['redis 7.4.0', 'redis-7.4'],
    ['valkey 9.0.0', 'valkey-9'],
  ]) {
    await master.attach();
    await master.greet('PSYNC', server);
    await master.fullSync();
    await master.shows({ repl_dialect: dialect });
  }
  bench.check('the handshake', master.greeting[1], 'AUTH p');
  await master.attach();
  await master.greet('INFO', 'redis 7.2.4');
  await master.link.gets("[ 'PING' ]");
  master.link.write('$22\r\nvalkey_version:9.0.0\r\n\r\n+PONG\r\n');
  await master.link.command();
  await master.fullSync();
  await master.shows({ repl_dialect: 'valkey-9' });

  const rdb = rdbOf('new');
  for (const mode of ['disabled', 'swapdb']) {
    const kept = await bench.at(replica).call('GET loaded');
    await bench.configure(replica, { 'repl-diskless-load': mode });
    bench.begin(`a snapshot that ends early, with repl-diskless-load ${mode}`);
    await master.attach();
    await master.greet();
    master.announceSnapshot();
    master.link.write(`$40\r\n${rdb.slice(0, 10)}`);
    const progress = {
      total_bytes: 40,
      read_bytes: 10,
      left_bytes: 30,
      perc: '25.00',
      in_progress: 1,
      last_io_seconds_ago: 0,
    };
    await master.shows(
      Object.fromEntries(Object.entries(progress).map(([name, value]) => [`master_sync_${name}`, value])),
    );
    let fromMs = bench.nowMs;
    master.link.endpoint.close();
    await master.greet();
    bench.took('the first retry', fromMs, 0, 200);
    await bench.expect(replica, ['GET loaded', String(kept)]);
    master.link.write('+CONTINUE?\r\n');
    await fails('PSYNC');

    bench.begin(`a snapshot with an unknown type, with repl-diskless-load ${mode}`);
    await master.attach();
    await master.greet();
    master.announceSnapshot();
    master.link.write(`$${rdb.length}\r\n${rdbOf('new', '\x63')}`);
    await fails('');
    await master.shows({ master_apply_error: /^the snapshot of the master cannot be loaded/ });
    if (mode === 'swapdb') await bench.expect(replica, ['GET loaded', String(kept)]);
    else {
      fromMs = bench.nowMs;
      await master.greet();
      bench.took('the retry', fromMs, 900, 1100);
      master.announceSnapshot();
      master.link.write('no header\r\n');
      await fails('expected a snapshot header');
      await bench.logs(replica, /2 full syncs have failed. The next attempt is in 2 s/);
    }
    await master.attach();
    await master.greet();
    await master.fullSync();
  }

  bench.begin('a master that falls silent');
  await bench.configure(replica, { 'repl-timeout': '1', 'replica-serve-stale-data': 'no' });
  for (let pings = 0; pings < 5; pings++, await bench.pause(450)) master.stream('PING');
  await master.isHealthy();
  let fromMs = bench.nowMs - 450;
  await master.link.ends();
  bench.took('the timeout', fromMs, 950, 2100);
  await bench.logs(replica, /^# Connection with master lost: MASTER timeout/);
  await master.shows({ master_link_down_since_seconds: 0 });
  await bench.expect(replica, ['GET loaded', /^MASTERDOWN/]);
  await bench.shows(replica, 'health', { not_ready_reasons: 'replica-link-down' });
  await master.greet();
  fromMs = bench.nowMs;
  await fails('Timeout connecting to the MASTER');
  bench.took('the timeout', fromMs, 950, 2100);
  await master.partialSync();
  await master.isHealthy();

  bench.begin('a transaction that the link cuts, and a writable replica');
  master.stream('SELECT 2', 'SET last 1');
  master.link.send('MULTI', 'SET part 1');
  master.link.endpoint.close();
  await master.partialSync();
  master.stream('INCR last');
  await master.confirm();
  await bench.configure(replica, { 'replica-read-only': 'no' });
  await bench.expect(replica, ['SELECT 2', 'OK'], ['MGET last part', "[ '2', null ]"], ['SET own 1', 'OK']);
  await master.shows({ slave_read_only: 0, slave_repl_offset: master.offset, replica_announced: 1 });
  await bench.expect(replica, [`REPLICAOF ${OWN_IP} ${MASTER_PORT}`, /^OK Already/], ['REPLICAOF NO ONE', 'OK']);
  await master.shows({ role: 'master', master_replid2: master.id, second_repl_offset: master.offset + 1 });
}

/** Commands that end a round of parallel apply, each for another reason, and that add one byte to `long`. */
const INTERRUPTIONS: readonly (readonly Command[])[] = [
  ['APPEND long x'],
  ['PING', 'APPEND long x'],
  ['MSET left 1 right 1', 'APPEND long x'],
  ['SELECT 1', 'SET other 1', 'SELECT 0', 'APPEND long x'],
  ['MULTI', 'APPEND long x', 'EXEC'],
];
/** A batch with a key of this size cannot be sorted. */
const LONG_BYTES = 300_000;

/** Each write of a backlog takes effect once, whichever commands its chunks meet. */
async function applyBacklog(bench: Bench, replica: Server): Promise<void> {
  await bench.start(replica);
  const master = new Master(bench, replica);
  await master.attach();
  await master.greet();
  await master.fullSync();
  master.stream('SELECT 0', `SETRANGE long ${LONG_BYTES - 1} x`);
  const counts = new Map<string, number>();
  for (const [i, interruption] of INTERRUPTIONS.entries()) {
    bench.begin(`a backlog with ${interruption[0]}`);
    // The first backlog begins with a whole chunk that lacks the long key, so that at least one chunk is sorted.
    const earliest = i === 0 ? 200 : 50;
    const keys = Array.from(
      { length: bench.choice.between(earliest + 50, 300) },
      () => `count:${bench.choice.between(0, 4)}`,
    );
    for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
    const increments: Command[] = keys.map((key) => `INCR ${key}`);
    const backlog = increments.toSpliced(bench.choice.between(earliest, keys.length - 1), 0, ...interruption);
    // A round begins only with a read that follows short writes.
    master.stream(...backlog.slice(0, 5));
    await bench.pause(10);
    master.stream(...backlog.slice(5));
    await master.confirm();
    await bench.expect(replica, ['STRLEN long', LONG_BYTES + i + 1]);
    for (const [key, count] of counts) await bench.expect(replica, [`GET ${key}`, String(count)]);
  }
  await master.isHealthy();
  await bench.shows(replica, 'stats', { master_commands_in_parallel: /^[1-9]/ });
  await bench.expect(replica, ['REPLICAOF NO ONE', 'OK']);
}

function drillOf(script: (master: Master, bench: Bench, replica: Server) => Promise<void>): Drill {
  return {
    // With several workers, a replica may have applied the writes after one that fails.
    servers: (choice) => [{ workers: '1', appendonly: choice.one(['yes', 'no']) }],
    async script(bench, replica) {
      await bench.start(replica);
      await script(new Master(bench, replica), bench, replica);
    },
  };
}

export const MASTER_DRILLS = {
  'writes that a replica cannot apply': drillOf(meetUnappliableWrites),
  'a master that fails': drillOf(meetFailedSyncs),
  'a backlog on several workers': {
    servers: (choice) => [{ shards: '4', workers: '2', 'min-workers': '2', appendonly: choice.one(['yes', 'no']) }],
    thresholds: { parallelStreak: 1, parallelBytesPerWorker: 16 },
    script: applyBacklog,
  } satisfies Drill,
};
