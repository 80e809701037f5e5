/**
 * MEMORY STATS, DOCTOR, MALLOC-STATS and PURGE. Statistics of Redis without a counterpart in Skein are missing, as in INFO. The numbers are read
 * without latches, so those of different shards are not from the same moment.
 */

import type { ServerContext, Session } from '../../engine/api/session.ts';
import { arenaBytes, tableBytes } from '../../engine/stats/info.ts';
import { residentBytes } from '../../engine/stats/resident-memory.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const MIB = 1024 * 1024;
/** The min amount of data for which DOCTOR reports findings. */
const LITTLE_BYTES = 5 * MIB;
/** DOCTOR reports a peak this many times higher than the current use. */
const HIGH_PEAK_RATIO = 1.5;
const HIGH_FRAGMENTATION_RATIO = 1.4;
const MANY_CLIENT_BYTES = 200 * 1024;

function sum<T>(items: readonly T[], of: (item: T) => number): number {
  let total = 0;
  for (const item of items) total += of(item);
  return total;
}

/** The current statistics. Sizes are in bytes. */
class MemoryStats {
  readonly used: number;
  /** The bytes in the blocks of the shards. */
  readonly allocated: number;
  readonly peak: number;
  /** The bytes of the pages in use. */
  readonly active: number;
  /** The bytes of the pages that have ever been used. They are not returned to the system. */
  readonly resident: number;
  readonly clients: number;
  readonly clientCount: number;
  readonly journals: number;
  readonly keys: number;
  /** The databases that have keys. */
  readonly databases: { db: number; table: number; expiries: number }[] = [];
  /** The bytes of tables, expiry heaps, scripts and buffers of connections. `used` does not include journals, so they do not count here. */
  overhead = 0;

  constructor(server: ServerContext) {
    const { spaces } = server;
    const clients = server.clients.list();
    this.used = server.usedBytes();
    this.allocated = arenaBytes(server);
    this.overhead += Math.max(0, this.used - this.allocated);
    this.peak = server.samples.peakBytes(this.used);
    this.active = sum(spaces, (space) => space.arena.usedPageBytes());
    this.resident = sum(spaces, (space) => space.arena.committedBytes());
    this.clients = sum(clients, (client) => client.totalBytes);
    this.clientCount = clients.length;
    this.journals = sum(server.journals, (journal) => journal.head() - journal.written());
    this.overhead += sum(spaces, (space) => space.slots?.bytes ?? 0);
    let keys = 0;
    for (let db = 0; db < spaces[0].rootCount; db++) {
      const here = sum(spaces, (space) => space.count(db));
      if (here === 0) continue;
      const table = sum(spaces, (space) => tableBytes(space, db));
      const expiries = sum(spaces, (space) => space.expiries.bytes(db));
      this.overhead += table + expiries;
      if (db >= server.databases) continue;
      keys += here;
      this.databases.push({ db, table, expiries });
    }
    this.keys = keys;
  }
}

function ratio(part: number, whole: number): number {
  return whole === 0 ? 0 : part / whole;
}

export function memoryStats(session: Session, _args: Args, reply: ReplyWriter): void {
  const stats = new MemoryStats(session.server);
  const { used, allocated, peak, active, resident, databases } = stats;
  const { scriptBytes, libraryBytes } = session.server.scripting.stats();
  const rss = residentBytes();
  const dataset = Math.max(0, used - stats.overhead);
  const head: [name: string, value: number, isRatio?: boolean][] = [
    ['peak.allocated', peak],
    ['total.allocated', used],
    // As in INFO: nothing that counts exists at the start.
    ['startup.allocated', 0],
    ['replication.backlog', session.server.replication.keptBytes().backlog],
    ['clients.slaves', session.server.replication.keptBytes().replicas],
    ['clients.normal', stats.clients],
    ['cluster.links', session.server.peerLinks?.unsentBytes ?? 0],
    ['aof.buffer', stats.journals],
    ['lua.caches', scriptBytes],
    ['functions.caches', libraryBytes],
  ];
  const tail: typeof head = [
    ['overhead.total', stats.overhead],
    ['keys.count', stats.keys],
    ['keys.bytes-per-key', stats.keys === 0 ? 0 : Math.floor(used / stats.keys)],
    ['dataset.bytes', dataset],
    ['dataset.percentage', ratio(dataset * 100, used), true],
    ['peak.percentage', ratio(used * 100, peak), true],
    ['allocator.allocated', allocated],
    ['allocator.active', active],
    ['allocator.resident', resident],
    ['allocator-fragmentation.ratio', ratio(active, allocated), true],
    ['allocator-fragmentation.bytes', active - allocated],
    ['allocator-rss.ratio', ratio(resident, active), true],
    ['allocator-rss.bytes', resident - active],
    ['rss-overhead.ratio', ratio(rss, resident), true],
    ['rss-overhead.bytes', rss - resident],
    ['fragmentation', ratio(rss, used), true],
    ['fragmentation.bytes', rss - used],
  ];
  reply.map(head.length + databases.length + tail.length);
  for (const figure of head) replyFigure(reply, ...figure);
  for (const { db, table, expiries } of databases) {
    reply.bulkText(`db.${db}`);
    reply.map(2);
    replyFigure(reply, 'overhead.hashtable.main', table);
    replyFigure(reply, 'overhead.hashtable.expires', expiries);
  }
  for (const figure of tail) replyFigure(reply, ...figure);
}

function replyFigure(reply: ReplyWriter, name: string, value: number, isRatio = false): void {
  reply.bulkText(name);
  if (isRatio) reply.double(value);
  else reply.integer(value);
}

export function memoryDoctor(session: Session, _args: Args, reply: ReplyWriter): void {
  const stats = new MemoryStats(session.server);
  const findings: string[] = [];
  const { used, peak, active } = stats;
  if (used < LITTLE_BYTES) {
    findings.push('There is so little data that its memory says nothing yet. Ask again when there is more.');
  } else {
    if (peak > used * HIGH_PEAK_RATIO) {
      findings.push(
        'Peak: at some time there was much more data than now. Shared memory that was touched once stays with the process; it is used again when data grows.',
      );
    }
    if (active > used * HIGH_FRAGMENTATION_RATIO) {
      findings.push(
        'Fragmentation: in the pages that hold data much is free. New values of about the same size will fill it.',
      );
    }
    if (stats.clientCount > 0 && stats.clients / stats.clientCount > MANY_CLIENT_BYTES) {
      findings.push(
        'Clients: the connections hold many bytes each, because of long pipelines or of readers that are slow. CLIENT LIST shows which.',
      );
    }
    if (findings.length === 0) findings.push('Nothing about the memory is out of the ordinary.');
  }
  reply.verbatim(`${findings.join('\n')}\n`, 'txt');
}

export function memoryMallocStats(session: Session, _args: Args, reply: ReplyWriter): void {
  const { spaces } = session.server;
  const lines = spaces.map(
    ({ arena }, shard) =>
      `shard ${shard}: ${arena.liveBlocks()} blocks of ${arena.liveBytes()} bytes, ` +
      `pages in use ${arena.usedPageBytes()} bytes, touched ${arena.committedBytes()} bytes, room ${arena.capacityBytes()} bytes`,
  );
  reply.verbatim(`skein-arena\n${lines.join('\n')}\n`, 'txt');
}

/** Does nothing, because shared memory is not returned to the system. */
export function memoryPurge(_session: Session, _args: Args, reply: ReplyWriter): void {
  reply.ok();
}
