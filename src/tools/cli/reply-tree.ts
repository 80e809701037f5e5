/** Parses replies in RESP2 and RESP3 into trees of plain objects. Strings are byte strings (one character per byte). */

export type ReplyKind =
  | 'status'
  | 'error'
  | 'integer'
  | 'double'
  | 'string'
  | 'verbatim'
  | 'nil'
  | 'bool'
  | 'array'
  | 'set'
  | 'map'
  | 'push';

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
const AGGREGATES: Readonly<Record<string, ReplyKind>> = { '*': 'array', '~': 'set', '%': 'map', '>': 'push' };
const VERBATIM_PREFIX = 'txt:'.length;

interface OpenReply {
  readonly kind: ReplyKind;
  /** The items so far, or null for an attribute, which nobody sees. */
  readonly items: Reply[] | null;
  missing: number;
}

export class ReplyParser {
  private readonly chunks: Buffer[] = [];
  private chunkBytes = 0;
  private buf: Buffer = Buffer.alloc(0);
  private pos = 0;
  /** The number of unread bytes that the next step needs. So a long string is put together once, not for each chunk. */
  private needed = 1;
  /** Aggregates whose items are still being read, the innermost one last. */
  private readonly open: OpenReply[] = [];

  push(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunkBytes += chunk.length;
  }

  /** Returns the next complete reply, or null while bytes of it are missing. Throws on bytes that are no reply. */
  next(): Reply | null {
    if (this.buf.length - this.pos + this.chunkBytes < this.needed) return null;
    if (this.chunkBytes > 0) {
      this.buf = Buffer.concat([this.buf.subarray(this.pos), ...this.chunks.splice(0)]);
      this.pos = this.chunkBytes = 0;
    }
    for (let reply = this.readPart(); reply !== undefined; reply = this.readPart()) {
      const whole = reply === null ? null : this.close(reply);
      if (whole !== null) return whole;
    }
    return null;
  }

  /** Adds a finished part to the aggregate that it belongs to. Returns the reply that is complete with it, or null. */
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

  /** Reads a line, a string, or the head of an aggregate. Returns undefined if bytes are missing, and null if an aggregate begins. */
  private readPart(): Reply | null | undefined {
    const { buf, pos } = this;
    const end = buf.indexOf('\r\n', pos, 'latin1');
    if (end < 0) return this.wait(buf.length - pos + 1);
    const type = String.fromCharCode(buf[pos]);
    const line = buf.toString('latin1', pos + 1, end);
    if (LINES[type] !== undefined) {
      this.advance(end + 2);
      return { kind: LINES[type], text: line, items: NO_ITEMS };
    }
    const count = Number(line);
    if (type === '_' || count === -1) {
      this.advance(end + 2);
      return NIL;
    }
    if (BULKS[type] !== undefined) {
      const last = end + 2 + count;
      if (buf.length < last + 2) return this.wait(last + 2 - pos);
      this.advance(last + 2);
      const start = type === '=' ? end + 2 + VERBATIM_PREFIX : end + 2;
      return { kind: BULKS[type], text: buf.toString('latin1', start, last), items: NO_ITEMS };
    }
    const kind = type === '|' ? 'map' : AGGREGATES[type];
    if (kind === undefined) throw new Error(`Protocol error, got ${JSON.stringify(type)} as reply type byte`);
    this.advance(end + 2);
    if (count === 0) return type === '|' ? null : { kind, text: '', items: NO_ITEMS };
    this.open.push({ kind, items: type === '|' ? null : [], missing: kind === 'map' ? 2 * count : count });
    return null;
  }

  private wait(bytes: number): undefined {
    this.needed = bytes;
  }

  private advance(pos: number): void {
    this.pos = pos;
    this.needed = 1;
  }
}
