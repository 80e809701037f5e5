/**
 * A warning needs its cause, and so does each notice of a broken link, an election or a full synchronization. The data
 * survives all of these, so no other oracle notices a server that suffers them for no reason.
 */
import type { EventName } from '../events.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';

/** The kinds of line that need a cause. Every other warning is of the kind `trouble`. */
const KINDS = {
  'a shutdown': /^# (Received SIGTERM|User requested shutdown|Skein is now ready to exit)/,
  'a start': /^# (WARNING: The cluster bus|The AOF in \S+ may have newer data)/,
  'a broken link':
    /^. (Connection with (master|replica \S+) lost|Sync with master failed|Replica \S+ is disconnected: the replication ID|No connection to node|Cluster link .* is closed)/,
  'a full sync': /^\* Full resync from master/,
  'an election':
    /^(\* (Raft region \d+: (no leader is known|.* leads in term)|Starting a failover election)|# Background AOF rewrite failed: the leader has changed)/,
  'a failed node': /^. (Marking node \w+ as failing|Cluster state changed: fail)/,
  'a stopped rewrite': /^# Background AOF rewrite failed: it was stopped/,
  'a stopped migration': /^# Slot migration \w+ has stopped/,
  'a member that is behind': /^# Error saving DB on disk: this member has not caught up/,
  'an incomplete index': /^# The index .* is incomplete, because there is not enough memory/,
  'other users than configured': /^# This member takes these users from its group/,
  'a save point': /^\* \d+ changes in \d+ seconds/,
  trouble: /^# /,
};

export type LineKind = keyof typeof KINDS;

const ALL_KINDS = Object.keys(KINDS) as LineKind[];
const stateOf = (kind: LineKind): string => `the log shows ${kind}`;
/** The fixed seeds are too few to reach these kinds reliably. */
const RARE_KINDS: readonly LineKind[] = ['an incomplete index', 'other users than configured'];
/** The entries of `History.states` that count the kinds. */
export const LOG_STATES = ALL_KINDS.filter((kind) => !RARE_KINDS.includes(kind)).map(stateOf);
/** What the servers may log while they connect for the first time, and when one of them restarts. */
export const AT_START: readonly LineKind[] = ['a start', 'a broken link', 'an election', 'a member that is behind'];
export const AT_RESTART: readonly LineKind[] = [...AT_START, 'a shutdown', 'a failed node', 'a stopped rewrite'];

/** These events explain no line. Each of the others explains all lines for the rest of the run. */
const HARMLESS_EVENTS: readonly EventName[] = ['BGSAVE', 'SAVE', 'BGREWRITEAOF', 'CONFIG SET', 'move connections'];
/** A server may log the consequence of an operation this long after the operator has seen its end. */
const AFTERMATH_MS = 200;
/** No server notices a shorter delay. */
const STALL_MS = 100;
/** A server reports repeated waits of this length for its disk (docs/guide/health.md). */
const SLOW_WAIT_MS = 100;

interface Cause {
  readonly name: string;
  readonly kinds: readonly LineKind[];
  untilMs: number;
}

export class LogWatch {
  /** The IDs of the Raft members that have been too far behind for their leader's log. */
  readonly snapshotReceivers = new Set<string>();
  private readonly run: Run;
  private readonly causes: Cause[] = [];
  private hasHadEvent = false;

  constructor(run: Run) {
    const { servers, network, features } = run.plan;
    const has = (name: string, value: RegExp): boolean => servers.some(({ settings }) => value.test(settings[name]));
    this.run = run;
    // The members split the regions, and spread or gather their leaders, whenever they see fit.
    if (has('raft-regions', /^[2-9]/)) this.allow('several regions', ['an election', 'a member that is behind']);
    if (features.includes('maxmemory') || features.includes('memory rules'))
      this.allow('a memory limit', ['an incomplete index']);
    // To a server, a backup is a replica that comes and goes.
    if (features.includes('archive') || features.includes('single backups')) this.allowAll('a backup');
    // This companion stops and kills the server.
    if (features.includes('joined process')) this.allowAll('a joined process');
    if (has('client-output-buffer-limit', /kb/)) this.allowAll('a small output buffer limit');
    // A heartbeat waits behind the data that was sent before it.
    if (servers.length > 1 && network.windowBytes < 2 ** 16) this.allowAll('a narrow network');
  }

  /** Lets the servers log these kinds of line, until the returned function is called. */
  allow(name: string, kinds: readonly LineKind[]): () => void {
    const cause = { name, kinds, untilMs: Number.POSITIVE_INFINITY };
    this.causes.push(cause);
    return () => void (cause.untilMs = this.run.scheduler.nowMs + AFTERMATH_MS);
  }

  /** Lets the servers log anything for the rest of the run. */
  allowAll(name: string): void {
    this.allow(name, ALL_KINDS);
  }

  onEvent(name: EventName): void {
    if (!HARMLESS_EVENTS.includes(name)) this.allowAll('an event');
    this.hasHadEvent = true;
  }

  /** Checks a line without its process ID and time. */
  check(server: Server, line: string): void {
    const { history } = this.run;
    const receiver = /sends the snapshot at log entry \d+ to node (\d+)/.exec(line)?.[1];
    if (receiver !== undefined) this.snapshotReceivers.add(receiver);
    const kind = ALL_KINDS.find((one) => KINDS[one].test(line));
    if (kind === undefined) return;
    // The master disconnects a replica rather than delay writes, and sends the next snapshot from a file.
    if (/^# Replica .* \(snapshot-memory\)$/.test(line) && (server.settings['snapshot-memory'] ?? '0') !== '0')
      this.allowAll('snapshot-memory');
    const cause =
      kind === 'a save point' ? this.findSavePoint(server) : (this.findCause(kind) ?? findSlowSyncs(server, line));
    history.reach(stateOf(kind));
    if (cause !== undefined) history.reach(`${stateOf(kind)} because of ${cause}`);
    else history.fail('log line', `nothing explains what ${server.name} logs: ${line}`);
  }

  private findCause(kind: LineKind): string | undefined {
    const { history, scheduler } = this.run;
    const cause = this.causes.findLast(({ kinds, untilMs }) => scheduler.nowMs <= untilMs && kinds.includes(kind));
    // During any event, a thread may be preempted for longer than a timeout.
    const wasStalled = this.hasHadEvent && history.delays.some(([fromMs, toMs]) => toMs - fromMs > STALL_MS);
    return cause?.name ?? (wasStalled ? 'a stalled thread' : undefined);
  }

  /** No run lasts as long as the other save points. */
  private findSavePoint({ life }: Server): string | undefined {
    const now = this.run.history.nextSeq();
    return life.settingsDuring(now, now).some(({ save }) => /(^| )1 1$/.test(save)) ? 'its setting' : undefined;
  }
}

/** Without sync lanes, a group commit syncs the files of its shards one after the other. */
function findSlowSyncs({ machine, settings }: Server, line: string): string | undefined {
  const isSlow = machine.traits.syncMs * Number(settings['shards']) >= SLOW_WAIT_MS;
  return isSlow && line.startsWith('# Slow disk (always)') ? 'many shards on a slow disk' : undefined;
}
