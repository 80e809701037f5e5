/** What has happened in a run. The clients, the probe and the faults write it, and the oracles read it. */
import { createHash } from 'node:crypto';
import { SerialOrder } from './oracles/isolation.ts';
import type { Value } from './oracles/values.ts';
import type { Sighting } from './oracles/waits.ts';
import type { Unit } from './plan.ts';
import type { Life } from './server.ts';
import type { Endpoint } from './world/network.ts';
import type { Scheduler } from './world/scheduler.ts';

/** A violated guarantee. Shrinking keeps the `oracle`, while the text may change. */
export interface Failure {
  readonly oracle: string;
  readonly text: string;
  /** The keys concerned, which select the lines of the trace that are shown. */
  readonly keys: readonly string[];
}

/** A unit that a client has sent. Sequence numbers order everything in a run. */
export interface Request {
  readonly id: number;
  readonly client: string;
  readonly unit: Unit;
  readonly db: number;
  readonly resp: 2 | 3;
  readonly sentSeq: number;
  readonly sentMs: number;
  /** True if a follower may answer a read from its own data. */
  acceptsStale?: boolean;
  /** True if FLUSHALL has removed the request's session of CLIENT ONCE, so that another attempt may run too. */
  mayRepeat?: boolean;
  attempts: number;
  /** True if the last attempt has followed an ASK redirect. */
  isAsked?: boolean;
  /** The socket of the last attempt. */
  endpoint: Endpoint | null;
  /** For a transaction, the WATCH requests that each attempt's connection had sent since its last transaction. */
  readonly watches: Request[];
  /** The replies to the unit's commands, or null if the client has not received them all. */
  replies: Buffer[] | null;
  /** A cache for `outcomeOf`. */
  judged: { readonly reply: Buffer; readonly outcome: Outcome } | null;
  answeredSeq: number;
  answeredMs: number;
  readonly executions: Execution[];
}

/** The use of one key by an execution. */
export interface Access {
  readonly seq: number;
  readonly before: Value;
  after: Value;
  /** False for a key that is not an argument, and that the execution may not have read. */
  isNamed: boolean;
  /** True for a key that is observed only because a compaction rule links it to an argument. */
  isLinked: boolean;
  /** True if the key was evicted, or a command that writes has made a change while it could reach the key. */
  isWritten: boolean;
}

/** One attempt of a server to run a request, or a change for which no known request is responsible. */
export interface Execution {
  readonly request: Request | null;
  readonly life: Life;
  readonly seq: number;
  /** The number of the scheduler's task. */
  readonly task: number;
  readonly atMs: number;
  /** The time at which the server accepted the connection of the request, or -Infinity if that is not known. */
  readonly connectedMs: number;
  /** The Unix time that the commands saw. */
  readonly serverMs: number;
  /** Data that expires at or before this Unix time may have been deleted by any server. */
  readonly horizonMs: number;
  /** True if it ran on a replica, or on a follower for a client that accepts stale data. */
  readonly isStale: boolean;
  /** The `loadSeq` of the process at that time. */
  readonly loadSeq: number;
  /** The Raft regions of the keys that the commands name. Without several regions, it contains only 0. */
  readonly regions: Set<number>;
  /** The server's Raft term in the region of the first key that the commands name, or 0. */
  term: number;
  /** By `keyId`. */
  readonly accesses: Map<string, Access>;
  /** The index of the first line that has written. */
  firstChangeAt?: number;
  /** True if a blocking command found no data. */
  hasBlocked: boolean;
  /** True if the server has deleted a key because another server has it now. */
  isMove: boolean;
  /** True if the server has received a key from MIGRATE. */
  isArrival: boolean;
  /** True if the server has rolled the execution back. */
  isUndone: boolean;
  /** True if the client has given up the connection before this reply, because its AUTH has failed. */
  isUnread?: boolean;
}

/** After these events, a server may have older data than another one had. A process that keeps its data loses none. */
const LOSSES_BETWEEN_PROCESSES = [
  'a crash',
  'a forced failover',
  'an unfinished failover',
  'an election of the cluster',
] as const;

export type LossCause =
  (typeof LOSSES_BETWEEN_PROCESSES)[number] | 'DEBUG RELOAD' | 'a durability rule of a group' | 'a failed MIGRATE';

export function isBetweenProcesses({ cause }: LossWindow): boolean {
  return LOSSES_BETWEEN_PROCESSES.some((one) => one === cause);
}

/** A range of sequence numbers in which the guarantees allow acknowledged writes to be lost. */
export interface LossWindow {
  readonly cause: LossCause;
  readonly fromSeq: number;
  toSeq: number;
  readonly includes: (keyId: string) => boolean;
}

export interface TraceLine {
  readonly atMs: number;
  readonly who: string;
  readonly text: string | (() => string);
  readonly kind: 'event' | 'log' | 'data';
}

export class History {
  readonly requests: Request[] = [];
  readonly executions: Execution[] = [];
  readonly serialOrder = new SerialOrder();
  readonly lossWindows: LossWindow[] = [];
  /** The times in which a fault has delayed messages or threads. */
  readonly delays: [fromMs: number, toMs: number][] = [];
  /** The times for which the operator has asked a server to pause all commands. */
  readonly fullPauses: [fromMs: number, toMs: number][] = [];
  /** The times at which the leader of a Raft group with one region has crashed. */
  readonly leaderLossesMs: number[] = [];
  /** When a running member of a Raft group has ceased to lead a region. */
  readonly stepDowns: { readonly member: string; readonly atMs: number }[] = [];
  readonly trace: TraceLine[] = [];
  /** The faults and operations that have taken place, with their counts. */
  readonly events = new Map<string, number>();
  /** The sequence number at which the first event began. */
  firstEventSeq = Number.POSITIVE_INFINITY;
  /** How often the run has reached each rare state, and how often an oracle has used each exemption. */
  readonly states = new Map<string, number>();
  /** The replies to WAIT that have not been checked. */
  readonly waits: Sighting[] = [];
  /** The hash of all bytes that the clients have received. */
  readonly hash = createHash('sha1');
  failure: Failure | null = null;
  /** The largest amount by which any clock has been ahead. */
  maxClockOffsetMs = 0;
  private readonly scheduler: Scheduler;
  private seq = 0;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  nextSeq(): number {
    return ++this.seq;
  }

  note(who: string, text: TraceLine['text'], kind: TraceLine['kind'] = 'event'): void {
    this.trace.push({ atMs: this.scheduler.nowMs, who, text, kind });
  }

  recordStepDown(member: string): void {
    this.stepDowns.push({ member, atMs: this.scheduler.nowMs });
  }

  countEvent(name: string, change: number): void {
    this.firstEventSeq = Math.min(this.firstEventSeq, this.seq);
    const count = (this.events.get(name) ?? 0) + change;
    if (count === 0) this.events.delete(name);
    else this.events.set(name, count);
  }

  reach(state: string): void {
    this.states.set(state, (this.states.get(state) ?? 0) + 1);
  }

  addRequest(client: string, unit: Unit, db: number, resp: 2 | 3): Request {
    const id = this.requests.length + 1;
    const request = {
      id,
      client,
      unit,
      db,
      resp,
      sentSeq: this.nextSeq(),
      sentMs: this.scheduler.nowMs,
      attempts: 0,
      endpoint: null,
      watches: [],
      replies: null,
      judged: null,
      answeredSeq: Infinity,
      answeredMs: Infinity,
      executions: [],
    };
    this.requests.push(request);
    return request;
  }

  /** Returns the executions that have accessed each key, by `keyId` and in order. */
  executionsByKey(): Map<string, Execution[]> {
    const users = new Map<string, Execution[]>();
    for (const execution of this.executions)
      for (const id of execution.accesses.keys()) {
        if (!users.has(id)) users.set(id, []);
        users.get(id)!.push(execution);
      }
    return users;
  }

  /** Returns true if a fault has delayed messages or threads at some time in a range. */
  isDelayed(fromMs: number, toMs: number): boolean {
    return this.delays.some(([from, to]) => from < toMs && to > fromMs);
  }

  /** Opens a loss window, by default from now on. The caller must set its end. */
  allowLoss(cause: LossCause, includes: LossWindow['includes'] = () => true, fromSeq = this.nextSeq()): LossWindow {
    const window = { cause, fromSeq, toSeq: Number.POSITIVE_INFINITY, includes };
    this.lossWindows.push(window);
    return window;
  }

  /** Returns a loss window of a key that overlaps a range of sequence numbers. */
  findLoss(id: string, fromSeq: number, toSeq: number): LossWindow | undefined {
    return this.lossWindows.find((one) => one.fromSeq <= toSeq && one.toSeq >= fromSeq && one.includes(id));
  }

  /** Records the first failure, and stops the run. */
  fail(oracle: string, text: string, keys: readonly string[] = []): void {
    this.failure ??= { oracle, text, keys };
    this.scheduler.stop();
  }
}

/** Errors that say that the request has changed nothing, and that depend on the server's state, not on the data. */
export const REFUSAL =
  /^-(EXECABORT )?.*?\b(OOM(?! the command needs more memory than the heap)|MISCONF|READONLY|CLUSTERDOWN|MOVED|ASK|TRYAGAIN|LOADING|NOREPLICAS|MASTERDOWN|BUSY|NOSPACE|CROSSSLOT|NOSCRIPT|UNBLOCKED|SNAPSHOT|NOPERM|ACL failure|insufficient ACL|max number of clients|leader was stuck)\b/m;
/** Errors that leave the outcome open. */
export const UNCERTAIN = /^-(UNSAVED|UNKNOWN|NOREPLY)\b/m;

export type Outcome = 'acknowledged' | 'refused' | 'unknown';

export function outcomeOf(request: Request): Outcome {
  const reply = request.replies?.[request.unit.resultAt];
  if (reply === undefined) return 'unknown';
  if (request.judged?.reply !== reply) request.judged = { reply, outcome: outcomeOfReply(reply.toString('latin1')) };
  return request.judged.outcome;
}

function outcomeOfReply(text: string): Outcome {
  if (UNCERTAIN.test(text)) return 'unknown';
  if (hasOnlyRefusedCalls(text)) return 'refused';
  if (mayHaveRunNoHandler(text)) return 'unknown';
  if (!text.startsWith('-')) return 'acknowledged';
  return REFUSAL.test(text) || text.startsWith('-EXECABORT') ? 'refused' : 'acknowledged';
}

/**
 * Returns true for the reply of a script or transaction in which every call was refused. No handler need have run for
 * such a reply, so the recorded executions may all be earlier attempts.
 */
function hasOnlyRefusedCalls(reply: string): boolean {
  return (
    /^\*\d+\r\n-/.test(reply) &&
    reply
      .split('\r\n')
      .slice(1, -1)
      .every((line) => REFUSAL.test(line))
  );
}

/**
 * Returns true for the reply of a script that does not reveal whether a handler has run: besides the refused calls,
 * the script may only have called SELECT, or a command with the wrong number of arguments.
 */
function mayHaveRunNoHandler(reply: string): boolean {
  if (reply.startsWith('-ERR halfway, after an error')) return true;
  return /^\*\d+\r\n((\+OK|-.*)\r\n)+$/.test(reply) && REFUSAL.test(reply);
}

/**
 * Returns the execution whose reply the client got, or may have got. The request's other executions must have left no
 * trace, because nothing runs twice.
 */
export function finalExecution(request: Request): Execution | undefined {
  const { executions, answeredSeq } = request;
  // After UNKNOWN, a request may still take effect later (docs/guide/consistency.md).
  const mayCount = (seq: number): boolean => seq < answeredSeq || outcomeOf(request) === 'unknown';
  const candidates = executions.filter(({ seq, isUndone, isUnread }) => !isUndone && !isUnread && mayCount(seq));
  // After a forced failover, a delayed attempt can run on the former master. A retry under CLIENT ONCE still gets the
  // reply that its own server has stored.
  const isOfRetry = ({ life: { server } }: Execution): boolean =>
    server.settings['raft-peers'] === undefined && server.ip === request.endpoint!.peer.machine;
  if (request.unit.isOnce && candidates.some(isOfRetry)) return candidates.findLast(isOfRetry);
  // A paused leader may still run its copy of a request that a later leader has run, but cannot commit it.
  // The term is not known for an execution whose handlers named no key.
  return candidates.findLast(({ term }) => term === 0 || candidates.every((other) => other.term <= term));
}

/** Returns what the oracles may assume about an execution's changes: they must, may or must not last. */
export function fateOf(execution: Execution): 'lasts' | 'may last' | 'is void' {
  const { request } = execution;
  if (execution.isUndone) return 'is void';
  // XREADGROUP creates its consumer before it blocks, or before it finds no memory for that.
  if (request === null || couldNotBlockInGroup(request)) return 'may last';
  if (execution.hasBlocked) return request.unit.lines[0][0] === 'XREADGROUP' ? 'may last' : 'is void';
  if (request.mayRepeat && execution !== finalExecution(request)) return 'may last';
  const outcome = outcomeOf(request);
  if (execution !== finalExecution(request) || outcome === 'refused') return 'is void';
  // A deposed leader replies null for a watched transaction that it has run, but that was not committed.
  if (outcome === 'acknowledged' && hasAbortedExec(request)) return 'is void';
  return outcome === 'acknowledged' ? 'lasts' : 'may last';
}

/**
 * Returns true for WATCH in a Raft group. Its reply reveals no data, so a deposed leader keeps the reply and breaks the
 * watch, while it resends the requests before it.
 */
export function isRaftWatch({ request, life }: Execution): boolean {
  return request?.unit.commands[0][0] === 'WATCH' && life.server.settings['raft-peers'] !== undefined;
}

function couldNotBlockInGroup({ unit, replies }: Request): boolean {
  return unit.commands[0][0] === 'XREADGROUP' && replies?.[0].includes('for another blocked client') === true;
}

export function hasAbortedExec({ unit, replies }: Request): boolean {
  return (
    unit.commands[unit.resultAt][0] === 'EXEC' && /^(\*-1|_)\r\n$/.test(replies![unit.resultAt].toString('latin1'))
  );
}

const MAX_SHOWN_WORDS = 14;

/** Formats bytes for the trace. */
export function shown(text: string, maxLength = 40): string {
  const quoted = /^[!-~]+$/.test(text) ? text : JSON.stringify(text);
  return quoted.length > maxLength ? `${quoted.slice(0, maxLength)}…(${text.length})` : quoted;
}

export function shownCommands(commands: readonly (readonly string[])[]): string {
  const shownWords = (words: readonly string[]): string => {
    const maxWords = /^(eval|fcall)/i.test(words[0]) ? 4 * MAX_SHOWN_WORDS : MAX_SHOWN_WORDS;
    return (
      words
        .slice(0, maxWords)
        .map((word) => shown(word))
        .join(' ') + (words.length > maxWords ? ' …' : '')
    );
  };
  return commands.map(shownWords).join('; ');
}
