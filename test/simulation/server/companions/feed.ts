/**
 * A consumer follows the change feed as docs/guide/feed.md says, with a new connection to any server for each read. A
 * copy that applies its changes must equal the master at each *checkpoint*: the master's data at a known position.
 * The consumer starts over only after an error that has its cause.
 */
import { isLatchFree } from '../../../../native-free-shm/sync/latch.ts';
import { FROM_SERVER } from '../../../../src/engine/api/origin.ts';
import { LOADING_BITS, SHARD } from '../../../../src/storage/shard/shared-memory.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { ReplyError } from '../../../support/reply-reader.ts';
import { InProcess } from '../../../unit/commands/in-process.ts';
import { REFUSAL, UNCERTAIN } from '../history.ts';
import { describeDifference } from '../oracles/copies.ts';
import { parseKeyId, type State } from '../oracles/values.ts';
import type { Plan } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';
import { callAll } from '../workload/connection.ts';
import type { Companion } from './list.ts';
import { hasOneStream, isCopied, isSource, withSettings } from './servers.ts';

const RETRY_MS = 50;
const PROCESSING_MS = 10;
const BLOCK_MS = 300;
const READ_TIMEOUT_MS = 1000;
/** One transaction sets both keys, so an entry has both changes or neither. */
const PAIR = ['plain:feed-first{a}', 'plain:feed-second{a}'];

interface Position {
  readonly id: string;
  readonly offset: number;
}

interface Checkpoint extends Position {
  readonly seq: number;
  readonly state: State;
}

type Change = [db: number, keys: string[], command: Words];
type Entry = [position: string, changes: Change[]];

const isSetOf = ([, , words]: Change, key: string): boolean => words[0] === 'SET' && words[1] === key;

/** The reads between two starts. */
interface Session {
  readonly start: Checkpoint;
  position: Position;
  readonly replies: { readonly next: Position; readonly entries: readonly Entry[] }[];
}

function parsePosition(text: string): Position {
  const [id, offset] = text.split('-');
  return { id, offset: Number(offset) };
}

export class FeedConsumer implements Companion {
  static readonly actionsPerRound = 24;
  private readonly run: Run;
  private readonly checkpoints: Checkpoint[] = [];
  private readonly sessions: Session[] = [];
  private session: Session | null = null;
  /** The server of the next read, and the most entries that it asks for. */
  private server: Server;
  private count = 1000;
  private idleUntilMs = 0;
  private isReading = false;
  private reading: Promise<void> | null = null;
  private readonly writes: Promise<unknown>[] = [];

  constructor(run: Run) {
    this.run = run;
    this.server = run.servers[0];
  }

  static fits = hasOneStream;

  static prepare(plan: Plan, choice: SeededChoice): Plan {
    return withSettings(plan, { 'feed-backlog-size': String(choice.one([2 ** 14, 2 ** 22, 2 ** 22])) });
  }

  beginRound(): void {
    this.isReading = true;
    this.reading = this.follow();
  }

  act(choice: SeededChoice): void {
    const { run } = this;
    this.addCheckpoint();
    this.server = choice.one(run.servers);
    this.count = choice.one([3, 20, 1000]);
    if (choice.chance(0.15)) this.idleUntilMs = run.scheduler.nowMs + choice.one([100, 1000]);
    const value = String(run.history.nextSeq());
    const pair = [['MULTI'], ...PAIR.map((key) => ['SET', key, value]), ['EXEC']];
    if (choice.chance(0.3)) this.writes.push(callAll(run, run.topology.leader(choice).ip, pair, READ_TIMEOUT_MS));
  }

  async endRound(): Promise<void> {
    await Promise.all(this.writes.splice(0));
    [this.count, this.idleUntilMs] = [1000, 0];
    let end: Checkpoint | undefined;
    const findLag = (): string | null => {
      const position = this.session?.position;
      if (end?.id !== position?.id || end === undefined) end = this.addCheckpoint();
      const isAtEnd = end !== undefined && position?.id === end.id && position.offset >= end.offset;
      return isAtEnd ? null : `it is at ${position?.id}-${position?.offset}, not at ${end?.id}-${end?.offset}`;
    };
    await this.run.until('the consumer of the feed', findLag, 'feed');
    this.isReading = false;
    await this.reading;
    this.session = null;
  }

  check(): void {
    for (const session of this.sessions.splice(0)) if (session.replies.length > 0) this.checkSession(session);
    this.checkpoints.length = 0;
  }

  /** It stands for a transaction with `FEED READ $` and the reads of all keys. */
  private addCheckpoint(): Checkpoint | undefined {
    const { servers, scheduler, history, probe, isUnderLoad } = this.run;
    const life = servers.find((server) => server.isServing && isSource(server.life))?.life;
    if (life === undefined || !life.acceptor!.stream.isOpen) return;
    // During DEBUG RELOAD, that transaction would get LOADING.
    if ((life.acceptor!.access.stateBits() & LOADING_BITS) !== 0) return;
    // A blocked thread may be in the middle of an operation. After the load, slow saves can block threads for minutes.
    const isIdle = (): boolean => life.acceptor!.access.headers.every(({ i32 }) => isLatchFree(i32, SHARD.latch));
    if (scheduler.blockedThreads > 0 && (isUnderLoad || !isIdle())) return;
    const { id, head } = life.acceptor!.stream.history();
    this.checkpoints.push({ id, offset: head, seq: history.nextSeq(), state: probe.readAll(life) });
    return this.checkpoints.at(-1);
  }

  private async follow(): Promise<void> {
    const { run } = this;
    while (this.isReading) {
      const start = this.session === null ? this.addCheckpoint() : undefined;
      if (start !== undefined) this.sessions.push((this.session = { start, position: start, replies: [] }));
      const mayRead = this.session !== null && run.scheduler.nowMs >= this.idleUntilMs;
      await run.loop.pause(mayRead && (await this.read(this.session!)) ? PROCESSING_MS : RETRY_MS);
    }
  }

  /** Returns false if the read has failed. */
  private async read(session: Session): Promise<boolean> {
    const { run, server } = this;
    const { history, servers } = run;
    const { id, offset } = session.position;
    const words = ['FEED', 'READ', `${id}-${offset}`, 'COUNT', String(this.count), 'BLOCK', String(BLOCK_MS)];
    const [reply] = (await callAll(run, server.ip, [words], READ_TIMEOUT_MS)) ?? [];
    if (Array.isArray(reply)) {
      const [next, entries] = reply as [string, Entry[]];
      history.note('consumer', `gets ${entries.length} entries from ${server.name}, up to ${next}`, 'data');
      session.replies.push({ next: (session.position = parsePosition(next)), entries });
      if (session.position.id !== id) history.reach('the feed continues after a failover');
      return true;
    }
    this.server = servers[(servers.indexOf(server) + 1) % servers.length];
    if (!(reply instanceof ReplyError)) return false;
    history.note('consumer', `gets for ${id}-${offset} from ${server.name}: ${reply.message}`);
    const [code] = reply.message.split(' ');
    const cause = this.causeOf(reply.message, session, server);
    if (cause === undefined) history.fail('feed', `nothing explains the reply of ${server.name}: ${reply.message}`);
    else history.reach(`${code} in the feed because of ${cause}`);
    if (code === 'FEEDGONE' || code === 'FEEDUNKNOWN') this.session = null;
    return false;
  }

  private causeOf(error: string, { start, position }: Session, server: Server): string | undefined {
    const { plan, history, servers } = this.run;
    const { events } = history;
    const lives = servers.flatMap((one) => one.lives.filter(({ endSeq }) => endSeq > start.seq));
    const streams = lives.flatMap(({ acceptor }) => acceptor?.stream ?? []);
    const sources = lives.filter(isSource);
    // A server that the operator has promoted may not have received the command.
    const hasFailedOver = events.has('failover') || events.has('forced failover');
    const isReplica = plan.topology === 'replicas' && (server.settings['replicaof'] !== '' || hasFailedOver);
    const hasReloaded = lives.some(({ loadSeq }) => loadSeq > start.seq) || events.has('DEBUG RELOAD');
    const isBeyond = streams.some(
      (one) => one.headNow() - position.offset > Number(server.settings['feed-backlog-size']),
    );
    const causes: Record<string, Record<string, boolean>> = {
      FEEDGONE: { 'the size of the backlog': isBeyond, 'a reload': hasReloaded },
      FEEDUNKNOWN: {
        'a reload': hasReloaded,
        'a new leader':
          plan.topology === 'raft' && (sources.length !== 1 || sources[0].acceptor!.stream.id !== position.id),
        // A server knows only its own history and the one before.
        failovers: events.has('forced failover') || (events.get('failover') ?? 0) > 1,
        'a replica that has not followed an event': isReplica && events.size > 0 && !isSource(server.life),
      },
      FEEDAHEAD: { 'a replica': isReplica },
      FEEDOFF: { 'a replica without a history': isReplica && server.lives.length > 1 },
    };
    const general = { 'an event': (REFUSAL.test(`-${error}`) || UNCERTAIN.test(`-${error}`)) && events.size > 0 };
    const possible: Record<string, boolean> = causes[error.split(' ')[0]] ?? general;
    return Object.keys(possible).find((name) => possible[name]);
  }

  private checkSession({ start, replies }: Session): void {
    const { run } = this;
    const { history, probe } = run;
    const copy = new InProcess({ replays: true, origin: FROM_SERVER });
    // Nothing expires in the copy, as on a replica.
    copy.nowMs = 1;
    const apply = (db: number, words: Words): void => {
      copy.run('SELECT', db);
      copy.run(...words);
    };
    for (const [id, { payload, expiresAt }] of start.state) {
      const { db, key } = parseKeyId(id);
      apply(db, ['RESTORE', key, expiresAt === Infinity ? '0' : String(expiresAt), payload, 'ABSTTL']);
    }
    let offset = start.offset;
    const compared = new Set([start]);
    // Compares the copy with the checkpoints of a history from the copy's offset up to `end`, which is excluded.
    const compare = (id: string, end: number): void => {
      for (const checkpoint of this.checkpoints) {
        if (checkpoint.id !== id || checkpoint.offset < offset || checkpoint.offset >= end || compared.has(checkpoint))
          continue;
        compared.add(checkpoint);
        history.reach('the feed is compared with a checkpoint');
        const state = probe.values.readAll(copy.access.spaces);
        const found = describeDifference(run, checkpoint.state, state, (key) => isCopied(run, key));
        if (found === null) continue;
        const text = `at offset ${checkpoint.offset}, ${found.id} differs\n  master: ${found.wanted}\n  copy:   ${found.had}`;
        history.fail('feed', text, [found.id]);
      }
    };
    // The other SET can fail for lack of memory, and is then in no entry.
    const isOnlyPart = ([, , [, , value]]: Change): boolean =>
      run.servers.some(({ lives }) => lives.some(({ hadMemoryError }) => hadMemoryError)) &&
      replies
        .flatMap(({ entries }) => entries.flatMap(([, changes]) => changes))
        .filter((change) => PAIR.some((key) => isSetOf(change, key)) && change[2][2] === value).length === 1;
    for (const { next, entries } of replies) {
      for (const [text, changes] of entries) {
        const end = parsePosition(text).offset;
        if (end <= offset || end > next.offset)
          return history.fail('feed', `the entry ${text} follows offset ${offset}`);
        const [first, second] = PAIR.map((key) => changes.find((change) => isSetOf(change, key)));
        if ((first === undefined) !== (second === undefined)) {
          if (!isOnlyPart((first ?? second)!))
            return history.fail('feed', `the entry ${text} has a part of a transaction`);
          history.reach('a transaction in the feed lacks a write because of refused memory');
        }
        compare(next.id, end);
        for (const [db, , words] of changes) apply(db, words);
        offset = end;
      }
      compare(next.id, next.offset + 1);
      offset = next.offset;
    }
  }
}
