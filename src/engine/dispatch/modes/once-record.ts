/**
 * Deduplicates one request under CLIENT ONCE, using the session's record: a string key with an expiry time in database
 * `session-db`, in this format:
 *
 *   <number> <digest of the request> <protocol> <reply>
 *
 * Invariant 1: the record is read and written under the request's latches, as part of its transaction. So every copy of
 *              the data contains either both the request's effects and its reply, or neither.
 */
import { createHash } from 'node:crypto';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../../resp/args.ts';
import { isOneReply } from '../../../resp/reply-end.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { sessionKey } from '../../../storage/keyspace/own-keys.ts';
import type { Command } from '../../api/command.ts';
import { ERR } from '../../api/errors.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { mayWriteSomeKey } from '../../api/session/permission.ts';
import type { Session } from '../../api/session/session.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { scriptSha } from '../../scripting/script-sha.ts';

export const NO_SESSION =
  'NOSESSION The session has expired or was never started. A session starts with sequence number 1';
const OLD_NUMBER = 'OLDSEQ The session has already executed a request with a higher sequence number';
const OTHER_REQUEST = 'SEQCONFLICT The session has already executed a different request with this sequence number';
const OTHER_PROTOCOL = 'NOREPLY The request was executed, but its reply is stored in the other RESP version';
const REPLY_NOT_KEPT = Buffer.from('-NOREPLY The request was executed, but its reply was not stored\r\n');
const ONLY_READS = 'NOPERM CLIENT ONCE stores a key, but this user has no permission to write keys';
const FOREIGN_VALUE = 'ERR The key of the session holds a value that was not written by CLIENT ONCE';

const HEAD = /^(\d+) (\S+) ([23]) (?=.)/;
const MAX_HEAD_BYTES = 64;
/** The maximum size of a stored reply. It is limited because the reply is copied under the latches. */
const MAX_REPLY_BYTES = 1 << 20;
/** Memory reserved in addition to the record, for growth of the hash table and the expiry heap. */
const SLACK_BYTES = 512 * 1024;

/**
 * The state of one CLIENT ONCE request. Call `answer` before the request runs and `store` afterwards, both under its
 * latches.
 */
export class OnceRecord {
  readonly ks: Keyspace;
  private readonly ctx: OperationContext;
  private readonly session: Session;
  private readonly number: number;
  private readonly db: number;
  readonly key: Buffer;
  private readonly hash: number;
  private readonly digest: string;
  /** The size of the record that this request replaces. */
  private oldBytes = 0;

  /** `request` yields the commands of the request. No latch is needed. */
  constructor(ctx: OperationContext, session: Session, request: Iterable<[Command, Args]>) {
    const key = (this.key = sessionKey(session.onceName, session.user.name));
    this.ctx = ctx;
    this.session = session;
    this.number = session.onceNumber;
    this.ks = ctx.spaces[ctx.shardOfKey(key, 0, key.length)];
    // If the keyspace is partitioned by slot, store the record in database 0, so that it moves with its slot.
    this.db = ctx.splitsBySlot ? 0 : Math.min(session.server.settings.number('session-db'), this.ks.databases - 1);
    this.hash = this.ks.hasher.hash(key, 0, key.length);
    this.digest = digestOf(session.db, request);
  }

  private find(): Handle {
    return this.ks.find(this.db, this.hash, this.key, 0, this.key.length);
  }

  /**
   * Returns the stored reply or an error, or null if the request must run. `isFull` means that maxmemory allows no new
   * session.
   */
  answer(resp: number, isFull: boolean): Buffer | string | null {
    const { ks, number } = this;
    if (!mayWriteSomeKey(this.session)) return ONLY_READS;
    const h = this.find();
    if (h === 0 || this.ctx.isExpired(ks, h)) {
      if (number !== 1) return NO_SESSION;
      return isFull ? ERR.OVER_MAXMEMORY : this.refuseWithoutCapacity();
    }
    if (ks.typeOf(h) !== TYPE_STRING) return FOREIGN_VALUE;
    ks.keptValue(h);
    const stored = ks.vBuf.subarray(ks.vStart, ks.vEnd);
    this.oldBytes = stored.length;
    const head = HEAD.exec(stored.toString('latin1', 0, MAX_HEAD_BYTES));
    if (head === null) return FOREIGN_VALUE;
    if (number > Number(head[1])) return this.refuseWithoutCapacity();
    if (number < Number(head[1])) return OLD_NUMBER;
    if (head[2] !== this.digest) return OTHER_REQUEST;
    if (Number(head[3]) !== resp) return OTHER_PROTOCOL;
    const reply = stored.subarray(head[0].length);
    return isOneReply(reply, resp) ? reply : REPLY_NOT_KEPT;
  }

  private hasCapacity(bytes: number): boolean {
    return (
      this.ks.reserve(bytes + SLACK_BYTES) && this.ctx.records.hasCapacity(this.ks.shard, bytes + SLACK_BYTES, true)
    );
  }

  /**
   * Returns an OOM error if memory is insufficient, otherwise null. If this check passes, the request's commands leave
   * enough memory to store a record without a reply.
   */
  private refuseWithoutCapacity(): string | null {
    return this.hasCapacity(SLACK_BYTES) ? null : ERR.OOM;
  }

  /**
   * Stores the record after the request has run. The reply, which begins at `start`, is included only if `mayKeep` is
   * true and it fits within `maxGrowth` and the size limit. Returns the record's growth in bytes.
   */
  store(reply: ReplyWriter, start: number, mayKeep: boolean, maxGrowth: number): number {
    const { ctx, ks, db, key } = this;
    const bytes = reply.pos - start + ctx.large.pinnedBytes;
    const fits = mayKeep && bytes <= Math.min(MAX_REPLY_BYTES, this.oldBytes + maxGrowth) && this.hasCapacity(bytes);
    if (fits && ctx.large.active) ctx.large.finish(reply);
    const isKept = fits && !reply.isTruncated;
    const head = Buffer.from(`${this.number} ${this.digest} ${reply.resp} `);
    const value = Buffer.concat([head, isKept ? reply.buf.subarray(start, reply.pos) : REPLY_NOT_KEPT]);
    const expiry = ctx.nowMs + this.session.server.settings.number('session-timeout') * 1000;
    const h = ks.setString(db, this.hash, key, 0, key.length, value, 0, value.length, expiry, this.find());
    const record = ctx.recordOnEntry(ks, db, h, 5);
    record.argText('SET');
    record.arg(key, 0, key.length);
    record.arg(value, 0, value.length);
    record.argText('PXAT');
    record.argNumber(expiry);
    ctx.signalKeyEvent(ks, db, key, 0, key.length, null);
    return value.length - this.oldBytes;
  }
}

/**
 * Returns the SHA-1 digest of a request. EVAL and the equivalent EVALSHA have the same digest, because clients switch
 * between them when a server does not have a script cached.
 */
function digestOf(db: number, request: Iterable<[Command, Args]>): string {
  const hash = createHash('sha1').update(String(db));
  for (const [{ fullName, spec, flagBits }, args] of request) {
    const bytesOf = (i: number): Buffer => args.buf.subarray(args.starts[i], args.ends[i]);
    const form = (flagBits & FLAG.readonly) === 0 ? spec.runsScript : undefined;
    const sha = form === 'script' ? scriptSha(bytesOf(1)) : form === 'sha1' ? args.textPrefix(1).toLowerCase() : null;
    hash.update(`*${sha ?? fullName}`);
    for (let i = sha === null ? 1 : 2; i < args.count; i++) hash.update(`$${args.length(i)} `).update(bytesOf(i));
  }
  return hash.digest('base64url');
}
