/**
 * A simulated node's database built from production code: commands, sessions, admission gate, keyspace, journals and
 * outbox. It runs as one worker without sockets.
 */
import { systemScheduler } from '../../../native-free-shm/sync/scheduler.ts';
import type { Session } from '../../../src/engine/api/session/session.ts';
import { ANSWERED } from '../../../src/engine/api/session/verdict.ts';
import { QuorumWaits } from '../../../src/features/raft/data/quorum-waits.ts';
import { raftClient } from '../../../src/features/raft/raft-client.ts';
import { MODE, READ_MODE, STATUS } from '../../../src/features/raft/raft-memory.ts';
import type { RegionData } from '../../../src/features/raft/region-ports.ts';
import { Args } from '../../../src/resp/args.ts';
import { RequestReader } from '../../../src/resp/request-reader.ts';
import { Outbox, type OutputSink } from '../../../src/server/net/outbox.ts';
import { SyncPacing } from '../../../src/server/net/sync-pacing.ts';
import type { ShardRange } from '../../../src/storage/shard/shard-range.ts';
import { DataRig } from '../../unit/features/raft/data-rig.ts';
import { RealDisk } from './real-disk.ts';
import { RealRegion } from './real-region.ts';
import type { SimulatedProcess } from './simulated-process.ts';
import {
  type Answer,
  type Database,
  type NodeDeps,
  type Reply,
  type Request,
  SHARDS,
  STALE_MS,
  shardOfKey,
} from './simulation-parts.ts';

export const REAL_PARTS: NodeDeps = {
  script: 'test:long -- raft-simulate-real',
  newDisk: () => new RealDisk(),
  newDatabase: (process) => new RealDatabase(process),
};

const REFUSAL = /^-(TRYAGAIN|CLUSTERDOWN|OLDSEQ) /;

class RealDatabase implements Database {
  private readonly process: SimulatedProcess;
  private readonly data = new DataRig(MODE.loading, SHARDS);
  private readonly outbox: Outbox;
  private readonly reader = new RequestReader();
  private readonly args = new Args();

  constructor(process: SimulatedProcess) {
    const { rig, worker, journals, raft } = this.data;
    const { dependencies, ctx } = worker.executor;
    const uptimeMs = (rig.uptimeMs = () => process.nowMs());
    const wakeRaftThread = () => process.regions.wake();
    this.process = process;
    this.reader.authenticated = true;
    rig.settings.change(() => new Map([['enable-debug-command', 1]]));
    this.outbox = new Outbox({
      scheduler: systemScheduler,
      reply: worker.reply,
      dependencies,
      ctx,
      journals,
      durability: {
        diskBroken: () => false,
        syncFailed: () => false,
        isAlways: () => true,
        awaitDurable() {},
        syncHere() {},
        drainAllBlocking() {},
      },
      unsaved: () => Buffer.from('-MISCONF\r\n'),
      transport: { afterTurn: (run) => process.defer(run), flush() {} },
      pacing: new SyncPacing({ connections: () => 1, syncsAlone: () => false, uptimeMs: () => 0 }),
    });
    this.outbox.commitWait = new QuorumWaits({
      raft,
      dependencies,
      journals,
      uptimeMs,
      wakeRaftThread,
      countError() {},
    });
  }

  open(region: number, shards: ShardRange): RegionData {
    return new RealRegion(this.process, this.data, this.outbox, region, shards);
  }

  /** Runs each request as a quantum on its own connection. */
  execute(request: Request, answer: Answer): void {
    const { session } = this.data.client;
    const start = this.data.worker.reply.pos;
    chooseReadMode(session, request);
    for (const words of this.commandsOf(request)) this.dispatch(session, words);
    const send: OutputSink['send'] = (buf, from, to) => {
      answer(this.replyOf(request, buf.toString('latin1', from, to)));
      return true;
    };
    const sink = { session, send, owedBytes: 0, heldOutputs: [], closed: false, close() {}, released() {} };
    this.outbox.endQuantum(sink, start);
    if (request.kind !== 'get') this.process.regions.wake();
  }

  digest(): string {
    this.outbox.flushNow();
    const digest = this.data.send('DEBUG', 'DIGEST');
    if (!digest?.startsWith('+')) throw new Error(`no digest: ${digest}`);
    return digest;
  }

  /** A `set` is a transaction that also appends to a list, so that a write stays visible after it is overwritten. */
  private commandsOf(request: Request): string[] {
    const tag = `{${this.data.rig.keyOf(shardOfKey(request.key))}}`;
    const key = tag + request.key;
    if (request.kind === 'get') return [`GET ${key}`];
    if (request.kind === 'incr') return [`CLIENT ONCE ${tag}${request.session} ${request.sequence}`, `INCR ${key}`];
    const { value } = request;
    // Put the list in a second shard while there is only one region, so that the transaction spans shards.
    const list = this.data.raft.count > 1 ? tag : this.data.rig.keyOf(shardOfKey(request.key + 1));
    return ['MULTI', `RPUSH ${list} ${value}`, `SET ${key} ${value}`, `GET ${key}`, 'EXEC'];
  }

  private dispatch(session: Session, line: string): void {
    const { dispatcher, executor } = this.data.worker;
    const words = line.split(' ').map((word) => `$${word.length}\r\n${word}\r\n`);
    const frame = Buffer.from(`*${words.length}\r\n${words.join('')}`);
    this.reader.read(frame, 0, frame.length, this.args);
    executor.time.quantumClockMs = this.data.rig.nowMs;
    if (dispatcher.dispatch(session, this.args) !== ANSWERED) throw new Error(`${line} waits`);
    dispatcher.notifyThreads();
  }

  private replyOf({ key }: Request, text: string): Reply {
    const last = text
      .split('\r\n')
      .at(-2)!
      .replace(/^-EXECABORT .*because of: /, '-');
    if (last.startsWith('-UNKNOWN ')) return 'unknown';
    if (REFUSAL.test(last)) return 'refused';
    const value = last === '$-1' ? 0 : Number(last.replace(':', ''));
    if (Number.isNaN(value)) throw new Error(`an unexpected reply: ${text}`);
    const { number, status } = this.data.raft.regionOf(shardOfKey(key));
    return { value, token: { region: number, index: status[STATUS.committed] } };
  }
}

function chooseReadMode(session: Session, request: Request): void {
  const mode = request.kind === 'get' ? request.mode : 'index';
  raftClient(session).readMode = READ_MODE[typeof mode === 'object' ? 'after' : mode];
  raftClient(session).staleMs = STALE_MS;
  if (typeof mode === 'object') raftClient(session).afterToken = `${mode.region}:${mode.index}`;
}
