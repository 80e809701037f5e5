/**
 * A client takes one snapshot after another during the load, and reads in each the keys that have changed since it
 * began. They must have their old values. Most writes are thus the first to change their blocks in some snapshot, which
 * tests the code that preserves blocks for saves and rewrites too.
 */
import { getCallSites } from 'node:util';
import { Arena } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { UndoLog } from '../../../../native-free-shm/snapshots/undo-log.ts';
import { ClientViews } from '../../../../src/engine/dispatch/modes/client-views.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { copyOnWriteState } from '../copy-on-write-sites.ts';
import { REFUSAL } from '../history.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import { Connection } from '../workload/connection.ts';
import { hasAllLives } from '../workload/large-structures.ts';
import { ABSENT, isServersOwn, parseKeyId, type State } from './values.ts';

const CLIENT_NAME = 'snapshots';
const TIMEOUT_MS = 1000;
/** A snapshot stays open for up to this many replies to other clients. */
const MAX_REPLIES = 8;
/** About this many of the changed keys are read. */
const READ_KEYS = 20;

interface Beginning {
  readonly life: Life;
  readonly state: State;
  readonly atMs: number;
}

let active: SnapshotReader | null = null;

export class SnapshotReader {
  private readonly run: Run;
  private readonly choice: SeededChoice;
  /** The beginning of each snapshot that has not been read, by the name of its connection. */
  private readonly beginnings = new Map<string, Beginning>();
  private serial = 0;

  constructor(run: Run) {
    this.run = run;
    this.choice = new SeededChoice(run.plan.seed + 11);
  }

  /** Observes the servers while `run` runs. */
  during(run: () => void): void {
    active = this;
    try {
      run();
    } finally {
      active = null;
    }
  }

  /** Takes and checks snapshots until the load ends. */
  async readDuringLoad(): Promise<void> {
    const { run, choice } = this;
    while (run.isUnderLoad) {
      const server = choice.chance(0.8) ? run.topology.leader(choice) : choice.one(run.servers);
      const client = new PipelineClient(run, server.ip);
      await this.checkOne(client);
      client.close();
    }
  }

  onSnapshot(name: string, atMs: number): void {
    const { probe } = this.run;
    const life = probe.currentLife();
    if (life !== null && name.startsWith(CLIENT_NAME))
      this.beginnings.set(name, { life, atMs, state: probe.readAll(life) });
  }

  /** Counts the place in the source that announces a change during a snapshot. That is too slow for most seeds. */
  onCapture(): void {
    if (!hasAllLives(this.run.plan.seed)) return;
    // The frames are this method, the hook, `willChange` and its caller.
    const { scriptName, lineNumber } = getCallSites(4)[3];
    this.run.history.reach(copyOnWriteState(scriptName, lineNumber));
  }

  private async checkOne(client: PipelineClient): Promise<void> {
    const { run, choice } = this;
    const name = `${CLIENT_NAME}-${++this.serial}`;
    const replies = await client.call([
      ['HELLO', '3', 'SETNAME', name],
      ['CLIENT', 'SNAPSHOT', 'ON'],
    ]);
    for (let left = choice.between(1, MAX_REPLIES); left > 0 && run.isUnderLoad; left--)
      await run.nextReply(TIMEOUT_MS);
    const beginning = this.beginnings.get(name);
    this.beginnings.delete(name);
    if (replies?.[1] !== 'OK' || beginning === undefined || beginning.life.ending !== null) return;
    const [old, now] = [beginning.state, run.probe.readAll(beginning.life)];
    const changed = [...new Set([...old.keys(), ...now.keys()])].filter(
      (id) => old.get(id) !== now.get(id) && !isServersOwn(id),
    );
    const ids = changed.filter(() => choice.chance(READ_KEYS / changed.length));
    const values = await client.call(ids.flatMap(commandsThatRead));
    for (const [i, id] of values === null ? [] : ids.entries())
      this.compare(id, beginning, values!.slice(3 * i, 3 * i + 3));
  }

  private compare(id: string, { life, state, atMs }: Beginning, replies: readonly Reply[]): void {
    const { history, twin } = this.run;
    const error = replies.find((reply) => reply instanceof ReplyError);
    const fail = (text: string): void =>
      history.fail('snapshot', `in a snapshot of ${life.server.name}, ${text}`, [id]);
    if (error !== undefined) {
      const cause = this.causeOf(error.message, life);
      if (cause === null) return fail(`${id} gives ${error.message}`);
      return history.reach(`a read in a snapshot is refused because of ${cause}`);
    }
    const [, payload, expiry] = replies as [Reply, string | null, number];
    const read = payload === null ? ABSENT : { payload, expiresAt: expiry < 0 ? Infinity : Number(expiry) };
    const old = state.get(id) ?? ABSENT;
    history.reach('a snapshot shows the old value of a changed key');
    if ((read.payload === old.payload && read.expiresAt === old.expiresAt) || twin.isSame(read, old, atMs)) return;
    const [is, was] = [read, old].map((value) => twin.visibleAt(value, atMs).slice(0, 600));
    fail(`${id} is ${is}, but it was ${was}`);
  }

  private causeOf(error: string, life: Life): string | null {
    const { history, plan } = this.run;
    const hasLimit = life.periods.some(({ settings }) => (settings['snapshot-memory'] ?? '0') !== '0');
    if (life.hadMemoryError && /memory/.test(error)) return 'refused memory';
    if (error.startsWith('SNAPSHOT') && hasLimit) return 'snapshot-memory';
    if (/^(MOVED|SNAPSHOT)/.test(error) && plan.topology === 'raft') return 'a region with another leader';
    if (error.startsWith('MOVED') && life.acceptor!.stream.follows) return 'a replica in a cluster';
    return REFUSAL.test(`-${error}`) && history.firstEventSeq !== Infinity ? 'an event' : null;
  }
}

function commandsThatRead(id: string): Words[] {
  const { db, key } = parseKeyId(id);
  return [
    ['SELECT', String(db)],
    ['DUMP', key],
    ['PEXPIRETIME', key],
  ];
}

/** A connection that sends one pipeline at a time. */
class PipelineClient {
  private readonly run: Run;
  private readonly connection: Connection;
  private onReply = (_reply: Reply): void => {};

  constructor(run: Run, ip: string) {
    this.run = run;
    this.connection = new Connection(run, ip, {
      onReply: (bytes) => this.onReply(decodeReply(bytes)),
      onClose: () => {},
    });
  }

  /** Resolves with the replies, or with null if they do not all arrive in time and during the load. */
  call(commands: readonly Words[]): Promise<Reply[] | null> {
    const replies: Reply[] = [];
    if (commands.length === 0 || this.connection.endpoint.isClosed) return Promise.resolve(null);
    this.connection.send(commands);
    return new Promise((resolve) => {
      this.onReply = (reply) => replies.push(reply) === commands.length && resolve(replies);
      void this.run.sleep(TIMEOUT_MS).then(() => resolve(null));
    });
  }

  close(): void {
    this.connection.close();
  }
}

// ---- the hooks

const { snapshot } = ClientViews.prototype;
ClientViews.prototype.snapshot = function (this: ClientViews, ctx, session) {
  active?.onSnapshot(session.name, ctx.nowMs);
  return snapshot.call(this, ctx, session);
};

for (const name of ['captureChange', 'captureChangePart'] as const) {
  const capture: (handle: Handle, offset: number, bytes: number) => void = Arena.prototype[name];
  Arena.prototype[name] = function (this: Arena, handle: Handle, offset?: number, bytes?: number) {
    if (!(this.captureSink instanceof UndoLog)) active?.onCapture();
    capture.call(this, handle, offset!, bytes!);
  };
}
