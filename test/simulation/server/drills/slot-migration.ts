/**
 * Moves of slots that are stopped at a step of their protocol, and then meet a mishap. Afterwards one node has all keys
 * and no other has any (src/features/cluster/slot-migration/README.md, "Failures").
 */
import type { Settings } from '../plan.ts';
import { PORT, type Server } from '../server.ts';
import type { Cluster } from '../topologies/cluster.ts';
import { slotOfKey } from '../workload/client.ts';
import type { Bench, Drill, Held } from './bench.ts';
import { filler, Sample } from './sample.ts';
import { type Exchange, type Expected, frames } from './wire.ts';

/** The slots of the tags `d` and `a`, which begin at one node, and an empty one. */
const SLOTS = [11298, 11299, 15495];
const RANGES = '11298 11299 15495 15495';
const NODE_TIMEOUT_MS = 300;
/** A limit that is not reached must not stop an import. */
const AMPLE_MEMORY = '1gb';
const NODE: Settings = {
  'cluster-enabled': 'yes',
  'cluster-node-timeout': String(NODE_TIMEOUT_MS),
  'cluster-require-full-coverage': 'no',
  'repl-diskless-sync-delay': '0',
  maxmemory: AMPLE_MEMORY,
  appendonly: 'yes',
  appendfsync: 'always',
};

/** The sample's slots, their owner, and the node that is to get them. */
class Move {
  readonly bench: Bench;
  readonly cluster: Cluster;
  readonly sample: Sample;
  source: Server;
  target!: Server;
  /** The keys of the slots besides the sample, with their values. */
  readonly written = new Map<string, string>();

  constructor(bench: Bench) {
    this.bench = bench;
    this.cluster = bench.run.topology as Cluster;
    this.sample = new Sample(bench, 'a', 'd');
    this.source = this.cluster.ownerOf(SLOTS[0]);
  }

  get command(): string {
    return `CLUSTER MIGRATESLOTS SLOTSRANGE ${RANGES} NODE ${this.cluster.idOf(this.target)}`;
  }

  begin(name: string): void {
    this.bench.begin(name);
    this.target = this.bench.choice.one(this.cluster.copies().filter(([master]) => master !== this.source))[0];
  }

  /** Starts the migration, and holds back the first occurrence of a step. */
  async upTo(step: string): Promise<Held> {
    const held = this.bench.intercept(this.source, this.target, `\r\n${step}\r\n`);
    await this.bench.expect(this.source, [this.command, 'OK']);
    return held;
  }

  async write(count: number, bytes = 8): Promise<void> {
    const pairs = Array.from({ length: count }, (_, i) => [`${this.written.size + i}{a}`, filler(bytes)] as const);
    await this.bench.expect(this.source, [['MSET', ...pairs.flat()], 'OK']);
    for (const [key, value] of pairs) this.written.set(key, value);
  }

  /** Waits until a node reports its newest migration with this state and message. */
  reports(server: Server, state: string, message = ''): Promise<void> {
    const [source, target] = [this.source, this.target].map((one) => this.cluster.idOf(one));
    const operation = server === this.source ? 'EXPORT' : 'IMPORT';
    const fields = [
      `'name', '[0-9a-f]{40}', 'operation', '${operation}', 'slot_ranges', '11298-11299 15495-15495'`,
      `'target_node', '${target}', 'source_node', '${source}'(, '\\w+_time', \\d{10}){3}`,
      `'state', '${state}', 'message', '${message && `[^']*(${message})[^']*`}'`,
    ];
    return this.bench.eventually(server, 'CLUSTER GETSLOTMIGRATIONS', RegExp(`^\\[ \\[ ${fields.join(', ')}`));
  }

  /** Waits until only `owner` has the slots and their keys, and no marker is left. */
  async endsAt(owner: Server): Promise<void> {
    const { bench, cluster, sample, written } = this;
    const keys = [...sample.keys, ...written.keys()];
    await bench.until('the nodes to agree', () => cluster.settle());
    const holders = cluster.copies().find(([master]) => master === owner) ?? [];
    for (const server of bench.run.servers) {
      const held = holders.includes(server) ? keys : [];
      const moved = `MOVED ${SLOTS[2]} ${owner.ip}:${PORT}`;
      await bench.eventually(server, 'EXISTS missing{a}', server === owner ? 0 : moved);
      for (const slot of SLOTS) {
        const count = held.filter((key) => slotOfKey(key) === slot).length;
        await bench.eventually(server, `CLUSTER COUNTKEYSINSLOT ${slot}`, count);
      }
      await bench.eventually(server, 'CLUSTER GETSLOTMIGRATIONS', /^(?!.*'state', '(?!success|failed|cancelled))/);
      await bench.expect(server, ['DBSIZE', held.length]);
      bench.require(!server.life.acceptor!.snapshots.running, `${server.name} still takes a snapshot`);
    }
    await sample.isAt(owner);
    await bench.expect(owner, ...[...written].map(([key, value]): Exchange => [`GETDEL ${key}`, value]));
    written.clear();
    this.source = owner;
  }

  async fails(message: string, atTarget?: string): Promise<void> {
    await this.reports(this.source, 'failed', message);
    await this.bench.logs(this.source, RegExp(`^# Slot migration \\w+ has stopped: .*(${message})`));
    if (atTarget !== undefined) await this.reports(this.target, 'failed', atTarget);
    await this.endsAt(this.source);
  }

  async succeeds(): Promise<void> {
    for (const server of [this.source, this.target]) {
      await this.reports(server, 'success');
      await this.bench.logs(server, /^\* Slot migration \w+ begins: slots 11298-11299 15495-15495/, /has succeeded$/);
    }
    await this.endsAt(this.target);
  }

  /** Sends a read that must wait. Returns a function that checks its reply. */
  async holdsClient(server: Server): Promise<(reply: Expected) => Promise<unknown>> {
    const client = this.bench.connect(server);
    client.send('GET string{a}');
    await client.staysSilent(15);
    return (reply) => client.gets(reply);
  }
}

type Cases = Record<string, (move: Move, bench: Bench) => Promise<void>>;

const earlyStep = ({ choice }: Bench): string => choice.one(['DATA', 'SYNC']);

const BEFORE_THE_SWITCH: Cases = {
  async 'writes and refusals during a migration'(move, bench) {
    const { source, target, cluster } = move;
    const held = await move.upTo('DATA');
    await move.reports(source, 'snapshotting');
    await move.reports(target, 'receiving-snapshot');
    await move.write(bench.choice.one([1, 31, 40]));
    const inSource = (tag: string): boolean => cluster.ownerOf(slotOfKey(tag)) === source;
    const other = Array.from({ length: 999 }, (_, i) => `other${i}`).find(inSource);
    await bench.expect(
      source,
      [`SET ${other} 1`, 'OK'],
      [`DEL ${other}`, 1],
      [move.command, `ERR I am already migrating slot ${SLOTS[0]}.`],
      [`CLUSTER SETSLOT ${SLOTS[0]} MIGRATING ${cluster.idOf(target)}`, /^ERR/],
    );
    const next = bench.intercept(source, target, '\r\nSYNC\r\n');
    held.release();
    const sync = await next;
    await move.reports(source, 'replicating');
    await bench.expect(target, ['KEYS *', '[]'], ['DBSIZE', 0], ['GET string{a}', /^MOVED/]);
    await move.write(2, 2000);
    sync.release();
    await move.succeeds();
  },
  async 'a broken connection'(move, bench) {
    (await move.upTo(earlyStep(bench))).reset();
    await move.fails('Connection lost to target', 'Connection lost to source');
  },
  async 'a cancellation'(move, bench) {
    const held = await move.upTo(earlyStep(bench));
    await bench.expect(
      move.source,
      ['CLUSTER CANCELSLOTMIGRATIONS', 'OK'],
      ['CLUSTER GETSLOTMIGRATIONS', /^[^\]]*'cancelled'/],
    );
    await move.reports(move.source, 'cancelled');
    held.release();
    await move.endsAt(move.source);
  },
  async 'a flush of the target'(move, bench) {
    const held = await move.upTo(bench.choice.one(['DATA', 'SYNC', 'TAKE']));
    await bench.expect(move.target, ['FLUSHALL', 'OK']);
    held.release();
    await move.fails('Data was flushed', 'Data was flushed');
  },
  async 'a flush of the source'(move, bench) {
    const held = await move.upTo(earlyStep(bench));
    await bench.expect(move.source, [bench.choice.one(['FLUSHALL', 'FLUSHDB']), 'OK']);
    await move.sample.write(move.source);
    held.release();
    await move.fails('Data was flushed|snapshot is not complete');
  },
  async 'a full target'(move, bench) {
    const held = await move.upTo('DATA');
    await bench.configure(move.target, { maxmemory: '1' });
    held.release();
    await move.reports(move.source, 'failed', 'OOM');
    await bench.configure(move.target, { maxmemory: AMPLE_MEMORY });
    await move.fails('OOM', 'OOM');
  },
  async 'too many changes'(move, bench) {
    await bench.configure(move.source, { 'client-output-buffer-limit': 'replica 2kb 0 0' });
    const held = await move.upTo('SYNC');
    await move.write(1, 1000);
    await bench.eventually(move.source, 'CLUSTER GETSLOTMIGRATIONS', /^[^\]]*'remaining_repl_size', 10\d\d /);
    await move.write(1, 1200);
    await move.reports(move.source, 'failed', 'client-output-buffer-limit');
    held.release();
    await bench.configure(move.source, { 'client-output-buffer-limit': 'replica 0 0 0' });
    await move.endsAt(move.source);
  },
  async 'a password'(move, bench) {
    await bench.expect(move.target, ['ACL SETUSER mover on >secret ~* +@all', 'OK']);
    await bench.configure(move.source, { masteruser: 'mover', masterauth: 'wrong' });
    await bench.expect(move.source, [move.command, 'OK']);
    await move.fails('Failed to AUTH to target node: WRONGPASS');
    await bench.configure(move.source, { masterauth: 'secret' });
    await bench.expect(move.source, [move.command, 'OK']);
    await move.reports(move.source, 'success');
    await bench.configure(move.source, { masteruser: '', masterauth: '' });
    await move.succeeds();
  },
};

const IN_THE_SWITCH: Cases = {
  async 'TAKE is lost'(move, bench) {
    const held = await move.upTo('TAKE');
    await move.reports(move.target, 'waiting-for-paused');
    await bench.expect(move.source, ['CLUSTER CANCELSLOTMIGRATIONS', 'OK']);
    await bench.eventually(move.source, 'CLUSTER GETSLOTMIGRATIONS', /^[^\]]*'failover-granted'/);
    const answer = await move.holdsClient(move.source);
    held.reset();
    await answer('text');
    await move.endsAt(move.source);
  },
  async 'the reply to TAKE is lost'(move) {
    const held = await move.upTo('TAKE');
    const answer = await move.holdsClient(move.source);
    held.release(true);
    await answer(/^MOVED/);
    held.reset();
    await move.succeeds();
  },
  async 'END is lost'(move, bench) {
    const held = await move.upTo('END');
    await move.reports(move.target, 'failover-granted');
    const answer = await move.holdsClient(move.target);
    const fromMs = bench.nowMs;
    held.reset();
    await answer('text');
    bench.took('the second END', fromMs, 0, 45);
    await move.succeeds();
  },
  async 'a save is running'(move, bench) {
    await bench.configure(move.source, { 'rdb-key-save-delay': '60000' });
    await bench.expect(move.source, ['BGSAVE', /^Background/]);
    await bench.shows(move.source, 'persistence', { rdb_bgsave_in_progress: 1 });
    await bench.expect(move.source, [move.command, 'OK']);
    await move.reports(move.source, 'waiting-to-snapshot');
    await bench.configure(move.source, { 'rdb-key-save-delay': '0' });
    await move.succeeds();
  },
  async 'the source restarts before TAKE arrives'(move, bench) {
    const held = await move.upTo('TAKE');
    bench.kill(move.source);
    const outcome = bench.intercept(move.source, move.target, '\r\nOUTCOME\r\n');
    await bench.start(move.source);
    const question = await outcome;
    await move.reports(move.source, 'failover-granted');
    question.release();
    await move.fails('A restart or a failover of the source', 'The source has aborted');
    held.reset();
  },
};

const HELD_UP: Cases = {
  async 'the target pauses writes'(move, bench) {
    const held = await move.upTo('DATA');
    await bench.expect(move.target, ['CLIENT PAUSE 99999 WRITE', 'OK']);
    held.release();
    await bench.pause(50);
    await bench.expect(move.target, [`CLUSTER COUNTKEYSINSLOT ${SLOTS[2]}`, 1], ['CLIENT UNPAUSE', 'OK']);
    await move.succeeds();
  },
  async 'blocked clients and watches'(move, bench) {
    const [served, moved, watcher] = Array.from({ length: 3 }, () => bench.connect(move.source));
    await watcher.expect(['WATCH string{a}', 'OK'], ['MULTI', 'OK'], ['DEL string{a}', 'QUEUED']);
    served.send('BLMOVE in{a} out{a} LEFT LEFT 0');
    moved.send('BLPOP never{a} 0');
    await bench.shows(move.source, 'clients', { blocked_clients: 2 });
    const held = await move.upTo('SYNC');
    await bench.expect(move.source, ['RPUSH in{a} x', 1]);
    await served.gets('x');
    const fromMs = bench.nowMs;
    held.release();
    await moved.gets(/^MOVED/);
    bench.took('the switch', fromMs, 0, NODE_TIMEOUT_MS);
    await watcher.expect(['EXEC', /MOVED/]);
    await bench.eventually(move.target, 'LPOP out{a}', 'x');
    await move.succeeds();
  },
  async 'a slow snapshot'(move, bench) {
    const { source, target } = move;
    await bench.configure(target, { 'repl-timeout': '1' });
    await bench.configure(source, { 'rdb-key-save-delay': '400000' });
    await bench.expect(source, [move.command, 'OK']);
    await move.reports(source, 'snapshotting');
    await bench.expect(source, ['SET string{a} text', 'OK'], ['BGSAVE', /^ERR/]);
    await bench.pause(1300);
    await bench.configure(source, { 'rdb-key-save-delay': '0' });
    await move.reports(source, 'success');
    for (const server of [source, target]) {
      const [report] = (await bench.at(server).call('CLUSTER GETSLOTMIGRATIONS')) as string[][];
      const since = (name: string): number =>
        Number(report[report.indexOf(name) + 1]) - Number(report[report.indexOf('create_time') + 1]);
      bench.require(since('last_update_time') >= 1 && since('last_ack_time') >= 1, `the times of ${report} are old`);
    }
    await bench.configure(target, { 'repl-timeout': '60' });
    await move.succeeds();
  },
  async 'a cancellation stops a slow snapshot'(move, bench) {
    const { source } = move;
    await bench.configure(source, { 'rdb-key-save-delay': '60000000' });
    await bench.expect(source, [move.command, 'OK']);
    await move.reports(source, 'snapshotting');
    await bench.expect(source, ['CLUSTER CANCELSLOTMIGRATIONS', 'OK']);
    await bench.until('the end of the snapshot', () => (source.life.acceptor!.snapshots.running ? 'it runs' : null));
    await bench.configure(source, { 'rdb-key-save-delay': '0' });
    await move.endsAt(source);
  },
  async 'the snapshot gets no thread'(move, bench) {
    const { background } = move.source.life.acceptor!.snapshots as unknown as { background: { start(): unknown } };
    const { start } = background;
    background.start = () => Promise.reject(Object.assign(new Error('no thread'), { syscall: 'thread' }));
    await bench.expect(move.source, [move.command, 'OK']);
    await move.fails('The snapshot cannot begin: no thread');
    await bench.expect(move.source, ['SAVE', /^ERR/]);
    background.start = start;
    await bench.expect(move.source, ['SAVE', 'OK']);
  },
  async 'a power loss after the switch'(move, bench) {
    const { source, target } = move;
    for (const server of [source, target]) await bench.configure(server, { appendfsync: 'no' });
    const held = await move.upTo('END');
    for (const server of [source, target]) {
      server.machine.losePower();
      bench.kill(server);
    }
    held.reset();
    await bench.start(source, target);
    await move.endsAt(target);
  },
  async 'the source restarts after TAKE has arrived'(move, bench) {
    const { source, target } = move;
    const held = await move.upTo('TAKE');
    bench.kill(source);
    held.release(true);
    await move.reports(target, 'failover-granted');
    await bench.start(source);
    await bench.expect(source, ['GET string{a}', /^(MOVED|CLUSTERDOWN)/]);
    await move.endsAt(target);
  },
  async 'a full memory rule at the target'(move, bench) {
    const { source, target } = move;
    await bench.configure(target, { 'memory-rule': '*{a} 1kb noeviction' });
    await move.write(40, 1000);
    await bench.expect(source, [move.command, 'OK']);
    await move.fails('OOM', 'OOM');
    await bench.configure(target, { 'memory-rule': '' });
  },
};

const WITH_CRASHES: Cases = {
  async 'the target restarts with a copy'(move, bench) {
    const held = await move.upTo('SYNC');
    bench.kill(move.target);
    held.reset();
    await bench.start(move.target);
    await move.fails('Connection lost to target');
  },
  async 'the source dies before END'(move, bench) {
    await move.upTo('END');
    const fromMs = bench.nowMs;
    bench.kill(move.source);
    await (await move.holdsClient(move.target))('text');
    bench.took('the wait for END', fromMs, NODE_TIMEOUT_MS - 100, 3 * NODE_TIMEOUT_MS);
    await bench.start(move.source);
    await move.endsAt(move.target);
  },
  async 'the target dies before TAKE'(move, bench) {
    const held = await move.upTo('TAKE');
    const fromMs = bench.nowMs;
    bench.kill(move.target);
    held.reset();
    await (await move.holdsClient(move.source))('text');
    bench.took('the wait for the claim', fromMs, 1.8 * NODE_TIMEOUT_MS, 6 * NODE_TIMEOUT_MS);
    await bench.expect(move.source, [move.command, 'OK']);
    await move.reports(move.source, 'failed', 'The target has failed');
    await bench.logs(move.source, /has stopped: The target has failed during the ownership transfer/);
    await bench.start(move.target);
    await move.endsAt(move.source);
  },
};

/** The first node has a replica, and is the target unless it has the slots. */
const WITH_A_REPLICA: Cases = {
  async 'the slots leave the node with the replica'(move, bench) {
    const { servers } = bench.run;
    await bench.expect(servers[3], [move.command, /only be used on primary/]);
    if (move.source !== servers[0]) return;
    await bench.expect(move.source, [move.command, 'OK']);
    await move.succeeds();
  },
  async 'a failover of the target'(move, bench) {
    const [first, , , replica] = bench.run.servers;
    move.target = first;
    const held = await move.upTo('SYNC');
    await bench.eventually(replica, `CLUSTER COUNTKEYSINSLOT ${SLOTS[2]}`, 4);
    await bench.expect(replica, ['CLUSTER FAILOVER', 'OK']);
    await move.reports(first, 'failed', 'A failover occurred during slot import');
    held.release();
    await move.fails('A failover occurred');
  },
  async 'a slow replica of the target'(move, bench) {
    const [replica, , , master] = bench.run.servers;
    move.target = master;
    await bench.shows(master, 'replication', { slave0: /state=online/ });
    replica.life.process.suspend(120);
    const fromMs = bench.nowMs;
    await bench.expect(move.source, [move.command, 'OK']);
    await move.reports(move.source, 'success');
    bench.took('the migration', fromMs, 120, 900);
    await move.succeeds();
  },
  async 'a failover of the source'(move, bench) {
    const [replica] = bench.run.servers;
    const held = await move.upTo(earlyStep(bench));
    await bench.expect(replica, ['CLUSTER FAILOVER', 'OK']);
    await move.reports(move.source, 'failed', 'no longer owned by myself|snapshot is not complete');
    await move.reports(move.target, 'failed', 'no longer owned by source node');
    held.release();
    await move.endsAt(replica);
  },
};

const BY_HAND: Cases = {
  async 'a source that breaks the protocol'(move, bench) {
    const { source, target, cluster } = move;
    const [from, to] = [source, target].map((one) => cluster.idOf(one));
    const third = cluster.idOf(bench.run.servers.find((one) => one !== source && one !== target)!);
    let name = '';
    const step = (word: string, ...rest: string[]): string[] => ['CLUSTER', 'IMPORTSLOTS', word, name, ...rest];
    const plan = (word: string, owner = from): string[] => step(word, owner, to, ...RANGES.split(' '));
    const record = frames('SET copy{a} 1');
    const mistakes: (() => Exchange[])[] = [
      () => [
        [step('DATA', record.slice(0, 9)), 'OK'],
        [step('SYNC'), /The last record is incomplete/],
      ],
      () => [[step('DATA', frames('SET other 1')), /keys in other slots/]],
      () => [[step('DATA', frames('MSET copy{a} 1 other 1')), /keys in other slots/]],
      () => [[step('DATA', frames('NOTHING copy{a}')), /an unknown command/]],
      () => [[step('DATA', frames('LPUSH copy{a} 1')), /lpush has failed: WRONGTYPE/]],
      () => [[step('DATA', '*1\r\n$x\r\n'), /Protocol error/]],
      () => [
        [step('DATA'), 'ERR syntax error'],
        [step('TAKE', '1'), 'ERR syntax error'],
        [step('DATA', `*2\r\n$3\r\nGET\r\n$${1.5 * 2 ** 30}\r\n`), /A record is larger than 1 GiB/],
      ],
      () => [[step('END'), /Unexpected step end/]],
      () => [
        [plan('OUTCOME'), 'KEPT'],
        [step('SYNC'), /The source has aborted/],
      ],
      () => [
        [step('TAKE', '-1', '5'), /not an integer/],
        [step('TAKE', '0', '0'), /^ERR (?!value is not)/],
      ],
    ];
    await bench.configure(target, { 'cluster-slot-migration-log-max-len': '2', 'repl-timeout': '1' });
    for (const [i, mistake] of [...mistakes, () => []].entries()) {
      name = String(i).padStart(40, 'a');
      const pieces = [record.slice(0, i + 1), record.slice(i + 1)].map(
        (piece): Exchange => [step('DATA', piece), 'OK'],
      );
      await bench.expect(target, [plan('BEGIN'), 'OK'], ...pieces, [step('SYNC'), 'OK'], ...mistake());
    }
    const fromMs = bench.nowMs;
    await bench.expect(
      target,
      [`CLUSTER COUNTKEYSINSLOT ${SLOTS[2]}`, 2],
      [plan('BEGIN', third), /does not agree about current slot ownership/],
      [step('BEGIN', from, third, '1', '1'), /Another node has the address of the target/],
      [plan('BEGIN', '0'.repeat(40)), /does not know the source node/],
      [step('BEGIN', from, to, '2', '1'), /^ERR Start slot number 2 is greater/],
      [['CLUSTER', 'IMPORTSLOTS', 'OUTCOME', 'b'.repeat(40), third, to, '11298', '11298'], 'TAKEN'],
      [plan('BEGIN', to), /Source node is target node itself/],
      [[...plan('BEGIN'), 'x'], 'ERR syntax error'],
      [['CLUSTER', 'IMPORTSLOTS', 'SYNC', 'x'], 'ERR syntax error'],
      ['CLUSTER CANCELSLOTMIGRATIONS', 'ERR No migrations ongoing'],
    );
    await move.reports(target, 'failed', 'Timeout waiting for the source');
    bench.took('the timeout', fromMs, 950, 1600);
    await bench.expect(
      target,
      [step('SYNC'), /^ERR Timeout waiting/],
      ['CLUSTER GETSLOTMIGRATIONS', /^\[( \[[^\]]*],?){2} ]$/],
    );
    await move.endsAt(source);
  },
  async 'wrong ranges'(move, bench) {
    const { source, target, cluster } = move;
    const to = `NODE ${cluster.idOf(target)}`;
    const refusals: [rest: string, error: string][] = [
      [`-1 5 ${to}`, 'Invalid or out of range slot'],
      [`0 16384 ${to}`, 'Invalid or out of range slot'],
      [`6 5 ${to}`, 'Start slot number 6 is greater than end slot number 5.'],
      ['1 2 3', 'No end slot for final slot range'],
      ['1 2', 'syntax error'],
      ['1 2 NODE', 'syntax error'],
      [`1 2 ${to} SLOTS`, 'syntax error'],
      [to, 'No slot ranges specified'],
      [`1 5 5 6 ${to}`, 'Slot range 5-6 overlaps with previous range 1-5.'],
      [`5 6 1 5 ${to}`, 'Slot range 1-5 overlaps with previous range 5-6.'],
      [`1 5 ${to} SLOTSRANGE 5 6 ${to}`, 'Slot ranges in migrations overlap'],
      ['1 1 NODE x', 'Invalid node name: x'],
      [`0 16383 ${to}`, 'Requested slots span multiple shards'],
      [`${RANGES} NODE ${cluster.idOf(source)}`, 'Target node can not be this node.'],
      [`${RANGES} NODE ${'0'.repeat(40)}`, `Unknown node name: ${'0'.repeat(40)}`],
    ];
    await bench.expect(
      source,
      ...refusals.map(([rest, error]): Exchange => [`CLUSTER MIGRATESLOTS SLOTSRANGE ${rest}`, `ERR ${error}`]),
      ['MULTI', 'OK'],
      [move.command, 'QUEUED'],
      ['EXEC', /not allowed in a transaction/],
    );
    await bench.expect(target, [move.command, 'ERR Slots are not served by this node.']);
  },
  async 'MIGRATE without a reply leaves no copy'(move, bench) {
    const { source, target, cluster } = move;
    const setSlot = (server: Server, state: string) =>
      bench.expect(server, [`CLUSTER SETSLOT ${SLOTS[2]} ${state}`, 'OK']);
    await setSlot(target, `IMPORTING ${cluster.idOf(source)}`);
    await bench.expect(source, [move.command, 'OK']);
    await move.reports(source, 'failed', 'Slots are being manually imported');
    await setSlot(source, `MIGRATING ${cluster.idOf(target)}`);
    await bench.expect(source, [move.command, 'ERR Slots are being manually migrated']);
    await bench.expect(source, ['GET missing{a}', `ASK ${SLOTS[2]} ${target.ip}:${PORT}`]);
    const count = `CLUSTER COUNTKEYSINSLOT ${SLOTS[2]}`;
    for (const mishap of ['late', 'broken', 'broken with COPY']) {
      const option = mishap.endsWith('COPY') ? 'COPY ' : '';
      const client = bench.connect(source);
      client.send(`MIGRATE ${target.ip} ${PORT} "" 0 ${mishap === 'late' ? 60 : 5000} ${option}KEYS string{a}`);
      const held = await bench.intercept(source, target, 'RESTORE-ASKING');
      if (mishap === 'late') await client.gets(/^IOERR/);
      held.release(mishap !== 'late');
      if (mishap !== 'late') {
        await bench.eventually(target, count, 1);
        held.reset();
        await client.gets(/^IOERR/);
      }
      // The key stays locked until the copy is deleted.
      await bench.expect(source, ['SET string{a} text', 'OK']);
      await bench.expect(target, [count, option === '' ? 0 : 1]);
    }
    bench.require(!bench.hasLogged(source, /may keep copies/), 'the source warns of copies');
    bench.at(source).send(`MIGRATE ${target.ip} ${PORT} string{a} 0 5000 REPLACE`);
    const held = await bench.intercept(source, target, 'RESTORE-ASKING');
    await bench.expect(target, ['ACL SETUSER default -watch', 'OK']);
    held.reset();
    await bench.at(source).gets(/^IOERR/);
    await bench.logs(source, /^# MIGRATE has failed, and \S+ may keep copies of 1 keys: NOPERM/);
    await bench.expect(target, ['ASKING', 'OK'], ['DEL string{a}', 1]);
    for (const server of [source, target]) await setSlot(server, 'STABLE');
    await move.endsAt(source);
  },
};

function drillOf(cases: Cases, nodes = 3): Drill {
  return {
    topology: 'cluster',
    servers: () => Array(nodes).fill(NODE),
    async script(bench) {
      const move = new Move(bench);
      await move.sample.write(move.source);
      for (const [name, play] of Object.entries(cases)) {
        move.begin(name);
        await play(move, bench);
      }
    },
  };
}

export const SLOT_DRILLS = {
  'migrations that stop early': drillOf({ ...BEFORE_THE_SWITCH, ...BY_HAND }),
  'migrations that stop in the switch': drillOf({ ...IN_THE_SWITCH, ...WITH_CRASHES }),
  'migrations that are held up': drillOf(HELD_UP),
  'migrations with a replica': drillOf(WITH_A_REPLICA, 4),
};
