/**
 * The client's side of the replication protocol, up to the beginning of the stream. A replica uses it
 * (replica/master-link.ts), and so do the tools that only store what they receive (src/tools/transfer/sync-link.ts). It
 * performs no I/O: the caller sends the commands and buffers the input.
 *
 *   introduce ─► psync ─┬─ +CONTINUE ─────────────────────────► the stream
 *                       └─ +FULLRESYNC ─► SnapshotReceiver ─────┘
 */

import { LF } from '../../resp/ascii.ts';
import { isPeerDialectName, type PeerDialectName } from '../../storage/keyspace/rdb/dialects.ts';

/**
 * The version sent with REPLCONF VERSION. Valkey writes its snapshot for the version that a replica announces. Without
 * one it uses the 7.2 format, and fails at the first hash with field expiry times. Redis replies with an error, which
 * is ignored.
 */
const VALKEY_VERSION = '9.0.0';
const MAX_LINE_BYTES = 64 * 1024;
const MARK_BYTES = 40;

/** An error that closes the replication link but does not terminate the process. */
export class LinkError extends Error {}

export type Words = readonly (string | number)[];

/** A generator that yields the commands to send, and is resumed with one `takeLine` at a time. Throws LinkError. */
export type Dialogue<Result> = Generator<Words[], Result, string>;

/** The bytes that have arrived from the master. */
export interface LinkInput {
  unread(): Buffer;
  /** Removes bytes from the beginning. */
  consume(bytes: number): void;
}

/** A position in a replication history: the stream `id` has `offset` bytes before it. */
export interface StreamPoint {
  readonly id: string;
  readonly offset: number;
}

/** The master's answer to PSYNC. */
export interface PsyncReply extends StreamPoint {
  /** True if a snapshot follows. */
  readonly isFull: boolean;
  /** The dialect of the stream, or null if the master is not Skein. */
  readonly dialect: PeerDialectName | null;
  /** If a Skein master passes on the records of another server, their Redis version (`Writer`). Otherwise null. */
  readonly origin: number | null;
}

/**
 * Consumes and returns the next line, or returns null if no complete line has arrived. Skips the empty lines that the
 * master sends as keepalives. Throws LinkError.
 */
export function takeLine(from: LinkInput): string | null {
  for (;;) {
    const input = from.unread();
    const end = input.indexOf(LF);
    if (end < 0 && input.length > MAX_LINE_BYTES) throw new LinkError('a reply line from the master is too long');
    if (end < 0) return null;
    const line = input.toString('latin1', 0, end).trimEnd();
    from.consume(end + 1);
    if (line !== '') return line;
  }
}

/**
 * Authenticates, and announces the REPLCONF `options` and the capabilities. `user` and `password` are byte strings, and
 * empty if there are none. Returns the master's error replies to the options.
 */
export function* introduce(user: string, password: string, options: readonly Words[]): Dialogue<string[]> {
  const own = options.map((option) => ['REPLCONF', ...option]);
  const commands: Words[] = [
    ...own,
    // The capabilities take two commands, because a master silently closes the connection of an unauthenticated client
    // that sends more than ten arguments.
    ['REPLCONF', 'capa', 'eof', 'capa', 'psync2', 'capa', 'skein', 'capa', 'dialect'],
    ['REPLCONF', 'capa', 'origin'],
    ['REPLCONF', 'version', VALKEY_VERSION],
  ];
  if (user !== '') commands.unshift(['AUTH', user, password]);
  else if (password !== '') commands.unshift(['AUTH', password]);
  const refusals: string[] = [];
  for (const [i, command] of commands.entries()) {
    const answer = yield i === 0 ? commands : [];
    if (!answer.startsWith('-')) continue;
    // A server without AUTH repeats the password among the arguments in its error.
    if (command[0] === 'AUTH') throw new LinkError(`Unable to AUTH to MASTER: ${answer.split(', with args')[0]}`);
    if (own.some((option) => option === command)) refusals.push(answer);
  }
  return refusals;
}

function* ask(command: Words): Dialogue<string> {
  return yield [command];
}

/** Asks for the stream from `from` on, or with null for a snapshot first. `send` returns the reply to the command. */
export function* psync(from: StreamPoint | null, send = ask): Dialogue<PsyncReply> {
  const line = yield* send(from === null ? ['PSYNC', '?', -1] : ['PSYNC', from.id, from.offset + 1]);
  const [end = '', name = '', version] = / (\S+?)(?: origin=(\d{1,3}))?$/.exec(line) ?? [];
  const dialect = line.startsWith('+') && isPeerDialectName(name) ? name : null;
  const origin = dialect === null || version === undefined ? null : Number(version);
  const answer = dialect === null ? line : line.slice(0, -end.length);
  const full = /^\+FULLRESYNC (\w{40}) (\d{1,15})$/.exec(answer);
  if (full !== null) return { isFull: true, id: full[1], offset: Number(full[2]), dialect, origin };
  const partial = /^\+CONTINUE(?: (\w{40}))?$/.exec(answer);
  if (partial === null || from === null) throw new LinkError(`PSYNC: ${answer}`);
  return { isFull: false, id: partial[1] ?? from.id, offset: from.offset, dialect, origin };
}

/** Where a snapshot is written. */
export interface SnapshotTarget {
  /** Returns the number of bytes accepted. If that is not all, the target must cause another `take` later. */
  write(bytes: Buffer): number;
  complete(): void;
  abandon(): void;
}

/**
 * Extracts one snapshot from the input: `$<length>` followed by that many bytes, or `$EOF:<mark>` followed by bytes up
 * to the mark. It opens the target only for a valid header, and leaves later bytes in the input.
 */
export class SnapshotReceiver {
  /** The length of the snapshot in bytes, or 0 for a diskless transfer, whose length is unknown. */
  readonly total: number;
  received = 0;
  private readonly mark: Buffer | null;
  private readonly target: SnapshotTarget;

  /** `header` is the line before the snapshot. Throws LinkError. */
  constructor(header: string, openTarget: () => SnapshotTarget) {
    const match = /^\$(?:EOF:(.{40})|(\d{1,15}))$/.exec(header);
    if (match === null) throw new LinkError(`expected a snapshot header, but received: ${header.slice(0, 200)}`);
    this.mark = match[1] === undefined ? null : Buffer.from(match[1], 'latin1');
    this.total = Number(match[2] ?? 0);
    this.target = openTarget();
  }

  /**
   * Writes as much of the buffered input as the target accepts. Returns true when the snapshot is complete. Throws
   * LinkError.
   */
  take(from: LinkInput): boolean {
    const input = from.unread();
    const markBytes = this.mark === null ? 0 : MARK_BYTES;
    const end = this.endIn(input);
    // If the EOF mark was not found, leave the last bytes in the input, because they may be the beginning of the mark.
    const bytes = this.target.write(input.subarray(0, end >= 0 ? end : Math.max(input.length - markBytes, 0)));
    const isComplete = bytes === end;
    this.received += bytes;
    from.consume(isComplete ? bytes + markBytes : bytes);
    if (isComplete) this.target.complete();
    return isComplete;
  }

  /** Returns true if the input contains all the rest of the snapshot, so that the connection is no longer needed. */
  hasArrived(from: LinkInput): boolean {
    const input = from.unread();
    const end = this.endIn(input);
    return end >= 0 && end <= input.length;
  }

  /** Returns the offset at which the snapshot ends, which can be beyond the input, or -1 if it is not known yet. */
  private endIn(input: Buffer): number {
    return this.mark === null ? this.total - this.received : input.indexOf(this.mark);
  }

  /** Discards the partial snapshot, because the transfer was interrupted. */
  abandon(): void {
    this.target.abandon();
  }
}
