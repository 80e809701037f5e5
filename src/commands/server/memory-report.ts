/**
 * MEMORY STATS, DOCTOR, MALLOC-STATS and PURGE. As in INFO, Redis statistics that have no counterpart in Skein are
 * omitted. The numbers are read without latches, so they are not a consistent snapshot across shards.
 */

import { PURGE_STEP_BYTES } from '../../../native-free-shm/memory/pool-maintainer.ts';
import type { ServerContext, Session } from '../../engine/api/session/session.ts';
import { MemoryUse, poolsOf, slotIndexBytes, sum, tableBytes } from '../../engine/stats/memory-use.ts';
import { pageDiscarder, trimHeapsOfLibc } from '../../env/page-advice.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const MIB = 1024 * 1024;
/** The minimum memory usage that MEMORY DOCTOR analyzes, and the minimum amount of waste that it reports. */
const LITTLE_BYTES = 5 * MIB;
/** DOCTOR reports a peak this many times higher than the current use. */
const HIGH_PEAK_RATIO = 1.5;
const HIGH_FRAGMENTATION_RATIO = 1.4;
const MANY_CLIENT_BYTES = 200 * 1024;

/** The current statistics. Sizes are in bytes. */
class MemoryStats extends MemoryUse {
  readonly peak: number;
  readonly clients: number;
  readonly clientCount: number;
  readonly keys: number;
  /** The databases that have keys. */
  readonly databases: { db: number; table: number; expiries: number }[] = [];
  /** Bytes that are not user data: hash tables, expiry heaps, scripts, connection buffers and logs. */
  overhead = 0;

  constructor(server: ServerContext) {
    super(server);
    const { spaces } = server;
    const clients = server.clients.list();
    this.overhead += Math.max(0, this.usedBytes - this.dataBytes);
    this.peak = server.samples.peakBytes(this.usedBytes);
    this.clients = sum(clients, (client) => client.totalBytes);
    this.clientCount = clients.length;
    this.overhead += sum(spaces, slotIndexBytes);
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
  const { usedBytes: used, dataBytes: allocated, activeBytes: active, residentBytes: resident } = stats;
  const { peak, rss, databases } = stats;
  const { scriptBytes, libraryBytes } = session.server.scripting.stats();
  const dataset = Math.max(0, used - stats.overhead);
  const head: [name: string, value: number, isRatio?: boolean][] = [
    ['peak.allocated', peak],
    ['total.allocated', used],
    // Always 0, as in INFO, because none of the memory that Skein counts is allocated at startup.
    ['startup.allocated', 0],
    ['replication.backlog', session.server.replication.keptBytes().backlog],
    ['clients.slaves', session.server.replication.keptBytes().replicas],
    ['clients.normal', stats.clients],
    ['cluster.links', session.server.peerLinks?.unsentBytes ?? 0],
    ['aof.buffer', stats.journalBytes],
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
    ['fragmentation', ratio(rss, stats.neededBytes), true],
    ['fragmentation.bytes', rss - stats.neededBytes],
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
  const { usedBytes: used, peak, dataBytes, slabFreeBytes, dirtyBytes } = stats;
  if (used < LITTLE_BYTES) {
    findings.push(
      'This instance holds so little data that memory problems cannot be detected. Try again when it holds more.',
    );
  } else {
    if (peak > used * HIGH_PEAK_RATIO && dirtyBytes > LITTLE_BYTES) {
      const fate =
        pageDiscarder() === null
          ? 'They are reused when the data set grows. Returning them to the operating system requires Linux and node:ffi.'
          : 'They are returned to the operating system within seconds, or immediately by MEMORY PURGE.';
      findings.push(`Peak: memory usage was much higher in the past, and the freed pages are still resident. ${fate}`);
    }
    if (dataBytes + slabFreeBytes > dataBytes * HIGH_FRAGMENTATION_RATIO && slabFreeBytes > LITTLE_BYTES)
      findings.push(
        'Fragmentation: the pages that hold data contain a lot of free space. New values of a similar size will reuse it.',
      );
    if (stats.clientCount > 0 && stats.clients / stats.clientCount > MANY_CLIENT_BYTES) {
      findings.push(
        'Clients: connection buffers are large on average, because of long pipelines or slow readers. Run CLIENT LIST to find these clients.',
      );
    }
    if (findings.length === 0) findings.push('Nothing unusual was found in the memory usage.');
  }
  reply.verbatim(`${[...findings, residentParts(stats)].join('\n')}\n`, 'txt');
}

function residentParts(use: MemoryUse): string {
  const parts: [string, number][] = [
    ['data', use.dataBytes],
    ['free space between data', use.slabFreeBytes],
    ['logs and snapshots', use.logBytes],
    ['free pages', use.dirtyBytes],
    ['Node.js and connections', use.runtimeBytes],
  ];
  const inMib = (bytes: number): string => `${(bytes / MIB).toFixed(1)} MB`;
  return `Of ${inMib(use.rss)} resident: ${parts.map(([name, bytes]) => `${name} ${inMib(bytes)}`).join(', ')}.`;
}

/** Runs MEMORY MALLOC-STATS: a text with one line for each shard's arena and for each pool of pages. */
export function memoryMallocStats({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const pools = poolsOf(server).map((pool, number) => {
    const { usedBytes, dirtyBytes } = pool.sizes();
    return `pool ${number}: pages in use ${usedBytes} bytes, free and resident ${dirtyBytes} bytes, capacity ${pool.capacityBytes} bytes`;
  });
  const shards = server.spaces.map(
    ({ arena }, shard) =>
      `shard ${shard}: ${arena.liveBlocks()} blocks of ${arena.liveBytes()} bytes, pages in use ${arena.usedPageBytes()} bytes`,
  );
  reply.verbatim(`skein-arena\n${[...shards, ...pools].join('\n')}\n`, 'txt');
}

/**
 * Runs MEMORY PURGE, which returns free pages to the operating system. Like Redis without jemalloc, it replies OK even
 * if the process cannot do so; the INFO field `mem_returns_pages` shows whether it can.
 */
export function memoryPurge({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const discard = pageDiscarder();
  if (discard === null) return reply.ok();
  for (const pool of poolsOf(server)) {
    // Purge only as many bytes as are free now, so that the loop terminates even if other threads keep freeing pages.
    let leftBytes = pool.sizes().dirtyBytes;
    for (let bytes = 1; leftBytes > 0 && bytes > 0; leftBytes -= bytes) bytes = pool.purge(PURGE_STEP_BYTES, discard);
  }
  trimHeapsOfLibc();
  reply.ok();
}
