/**
 * Decodes RESP2 and RESP3 replies into trees of plain objects. It validates its input, so it is safe for untrusted
 * peers.
 */
import { CR, LF } from './ascii.ts';
import { ReceivedBytes } from './received-bytes.ts';

export type ReplyKind =
  'status' | 'error' | 'integer' | 'double' | 'string' | 'verbatim' | 'nil' | 'bool' | 'array' | 'set' | 'map' | 'push';

export interface Reply {
  readonly kind: ReplyKind;
  /** The text of the reply. It is `t` or `f` for a bool, and '' for nil and aggregates. */
  readonly text: string;
  /** The items of an aggregate. In a map, keys and values alternate. */
  readonly items: readonly Reply[];
}

const NO_ITEMS: readonly Reply[] = [];
const NIL: Reply = { kind: 'nil', text: '', items: NO_ITEMS };
const LINES: Readonly<Record<string, ReplyKind>> = {
  '+': 'status',
  '-': 'error',
  ':': 'integer',
  '(': 'integer',
  ',': 'double',
  '#': 'bool',
};
const BULKS: Readonly<Record<string, ReplyKind>> = { $: 'string', '!': 'error', '=': 'verbatim' };
const AGGREGATES: Readonly<Record<string, ReplyKind>> = {
  '*': 'array',
  '~': 'set',
  '%': 'map',
  '>': 'push',
  '|': 'map',
};
const VERBATIM_PREFIX = 'txt:'.length;
/** The maximum nesting depth of a reply. It is limited because the code that processes replies is recursive. */
const MAX_DEPTH = 1024;
/** The approximate heap size of one decoded element. */
const ELEMENT_BYTES = 64;

export interface DecoderOptions {
  /** The maximum size of one reply, counted as its encoded bytes plus 64 per element. The default is 2 GiB. */
  readonly maxBytes?: number;
  /** The default is latin1, which gives one character for each byte. */
  readonly encoding?: 'latin1' | 'utf8';
}

interface OpenReply {
  readonly kind: ReplyKind;
  /** The items decoded so far, or null for a RESP3 attribute, which is discarded. */
  readonly items: Reply[] | null;
  missing: number;
}

/** Incrementally decodes a stream of replies, in time linear in its length regardless of the chunk boundaries. */
export class ReplyDecoder {
  private readonly input = new ReceivedBytes();
  private readonly maxBytes: number;
  private readonly encoding: BufferEncoding;
  /** The size of the current reply's already decoded elements, counted towards `maxBytes`. */
  private usedBytes = 0;
  /** The number of unread bytes that have already been searched for a line end without finding one. */
  private searched = 0;
  /** Aggregates whose items are still being read, the innermost one last. */
  private readonly open: OpenReply[] = [];

  constructor({ maxBytes = 2 ** 31, encoding = 'latin1' }: DecoderOptions = {}) {
    this.maxBytes = maxBytes;
    this.encoding = encoding;
  }

  /** Adds a chunk, which the caller must not change until `next` has returned the replies in it. */
  push(chunk: Buffer): void {
    this.input.add(chunk);
  }

  /**
   * Returns the next complete reply, or null if more bytes are needed. Throws on a protocol error, and on a reply that
   * is too large or too deeply nested. The decoder must not be used after it has thrown.
   */
  next(): Reply | null {
    for (let part = this.readPart(); part !== undefined; part = this.readPart()) {
      const whole = part === null ? null : this.close(part);
      if (whole === null) continue;
      this.usedBytes = 0;
      return whole;
    }
    return null;
  }

  /**
   * Adds a decoded element to the innermost open aggregate, and closes the aggregates that it completes. Returns the
   * top-level reply if that is now complete, or null.
   */
  private close(part: Reply): Reply | null {
    let done = part;
    for (let parent = this.open.at(-1); parent !== undefined; parent = this.open.at(-1)) {
      parent.items?.push(done);
      if (--parent.missing > 0) return null;
      this.open.pop();
      if (parent.items === null) return null;
      done = { kind: parent.kind, text: '', items: parent.items };
    }
    return done;
  }

  /**
   * Decodes one element: a simple type, a bulk string or an aggregate header. Returns undefined if more bytes are
   * needed, and null for a header whose items follow.
   */
  private readPart(): Reply | null | undefined {
    const { buf, start, length } = this.input;
    const end = buf.indexOf(LF, start + this.searched) + 1;
    this.searched = end === 0 ? length : end - 1 - start;
    this.checkSize(this.searched);
    if (end === 0) return undefined;
    const type = String.fromCharCode(buf[start]);
    const kind = LINES[type] ?? BULKS[type] ?? AGGREGATES[type];
    if (kind === undefined && type !== '_') throw protocolError(`got ${JSON.stringify(type)} as reply type byte`);
    if (buf[end - 2] !== CR) throw protocolError('a line does not end with CR LF');
    const line = buf.toString(this.encoding, start + 1, end - 2);
    if (type in LINES) return this.finish(end, { kind, text: line, items: NO_ITEMS });
    if (type === '_' || line === '-1') return this.finish(end, NIL);
    if (!/^\d{1,10}$/.test(line)) throw protocolError('a length is not valid');
    if (type in BULKS) return this.readString(kind, end, end + Number(line));
    return this.finish(end, this.beginAggregate(kind, Number(line), type === '|'));
  }

  private readString(kind: ReplyKind, from: number, to: number): Reply | undefined {
    const { buf, start } = this.input;
    this.checkSize(to - start);
    if (buf.length < to + 2) return undefined;
    if (buf[to] !== CR || buf[to + 1] !== LF) throw protocolError('a string is longer than its declared length');
    const text = buf.toString(this.encoding, kind === 'verbatim' ? from + VERBATIM_PREFIX : from, to);
    return this.finish(to + 2, { kind, text, items: NO_ITEMS });
  }

  private beginAggregate(kind: ReplyKind, count: number, isAttribute: boolean): Reply | null {
    if (count === 0) return isAttribute ? null : { kind, text: '', items: NO_ITEMS };
    if (this.open.length === MAX_DEPTH) throw protocolError(`a reply is nested more than ${MAX_DEPTH} levels`);
    this.open.push({ kind, items: isAttribute ? null : [], missing: kind === 'map' ? 2 * count : count });
    return null;
  }

  /** Consumes the input up to offset `end`, adds the element to the reply's size, and returns `part`. */
  private finish<Part>(end: number, part: Part): Part {
    const bytes = end - this.input.start;
    this.usedBytes += bytes + ELEMENT_BYTES;
    this.searched = 0;
    this.input.skip(bytes);
    return part;
  }

  private checkSize(nextBytes: number): void {
    if (this.usedBytes + nextBytes > this.maxBytes)
      throw protocolError(`a reply is larger than ${this.maxBytes} bytes`);
  }
}

function protocolError(reason: string): Error {
  return new Error(`Protocol error, ${reason}`);
}

/**
 * Decodes all complete replies in `bytes`, ignoring an incomplete reply at the end. Throws like `ReplyDecoder.next`.
 */
export function decodeReplies(bytes: Buffer, options?: DecoderOptions): Reply[] {
  const decoder = new ReplyDecoder(options);
  const replies: Reply[] = [];
  decoder.push(bytes);
  for (let reply = decoder.next(); reply !== null; reply = decoder.next()) replies.push(reply);
  return replies;
}
