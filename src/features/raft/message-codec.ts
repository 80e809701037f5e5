/**
 * The wire format of Raft messages: kind, region, the fields of that kind as doubles, and for `append` the log entries.
 * docs/internals/formats.md describes the layout.
 */
import { type AppendResponse, ENTRY_KINDS, type LogEntry, type Message, SPACES } from './core/raft-types.ts';

/** Thrown when received bytes are not a valid message. The link is closed; the server keeps running. */
export class BadMessageError extends Error {}

type FieldsOf<K> = Record<
  Exclude<keyof Extract<Message, { kind: K }>, 'kind' | 'entries' | 'failedIndex' | 'space' | 'promiseMs'>,
  'number' | 'flag'
>;

const ENVELOPE = { from: 'number', to: 'number', term: 'number' } as const;
/** The order of the kinds and of their fields defines the wire format, so it must not change. */
const FIELDS: { [K in Message['kind']]: FieldsOf<K> } = {
  vote: { ...ENVELOPE, isPreVote: 'flag', isTransfer: 'flag', lastIndex: 'number', lastTerm: 'number' },
  voted: { ...ENVELOPE, isPreVote: 'flag', isGranted: 'flag' },
  append: {
    ...ENVELOPE,
    previousIndex: 'number',
    previousTerm: 'number',
    committed: 'number',
    number: 'number',
    timestamp: 'number',
  },
  appended: { ...ENVELOPE, rejected: 'number', index: 'number', number: 'number', timestamp: 'number' },
  timeoutNow: ENVELOPE,
  transfer: ENVELOPE,
  stored: { ...ENVELOPE, member: 'number', index: 'number' },
};
const KINDS = Object.keys(FIELDS);
const LAYOUTS = Object.values(FIELDS).map((fields) =>
  Object.entries(fields).map(([name, form], i) => ({ name, isFlag: form === 'flag', at: 2 + 8 * i })),
);
/** The valid lengths of the optional trailer of an `appended` message: one to three additional numbers. */
const TRAILER_BYTES = [8, 16, 24];
const ENTRY = { kind: 0, term: 1, length: 7, bytes: 13 } as const;

function headBytes(kind: number): number {
  return 2 + 8 * LAYOUTS[kind].length;
}

/** Returns the message as buffers to be sent in order. The bytes of log entries are not copied. */
export function encodeMessage(region: number, message: Message): Uint8Array[] {
  const kind = KINDS.indexOf(message.kind);
  const head = Buffer.allocUnsafe(headBytes(kind));
  head[0] = kind;
  head[1] = region;
  for (const { name, at } of LAYOUTS[kind]) head.writeDoubleLE(Number(message[name as keyof Message]), at);
  const parts: Uint8Array[] = [head];
  if (message.kind === 'append') for (const entry of message.entries) parts.push(encodeEntryHead(entry), entry.bytes);
  else if (message.kind === 'appended' && message.promiseMs !== undefined)
    parts.push(
      ...[message.failedIndex ?? 0, SPACES.indexOf(message.space ?? 'ok'), message.promiseMs].map(encodeNumber),
    );
  else if (message.kind === 'appended' && message.space !== undefined)
    parts.push(encodeNumber(message.failedIndex ?? 0), encodeNumber(SPACES.indexOf(message.space)));
  else if (message.kind === 'appended' && message.failedIndex !== undefined)
    parts.push(encodeNumber(message.failedIndex));
  return parts;
}

function encodeNumber(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeDoubleLE(value);
  return bytes;
}

function decodeNumber(bytes: Buffer, offset: number, name: string): number {
  const value = bytes.readDoubleLE(offset);
  if (!Number.isSafeInteger(value) || value < 0) throw new BadMessageError(`a message has ${value} as ${name}`);
  return value;
}

function encodeEntryHead({ kind, term, bytes }: LogEntry): Buffer {
  const head = Buffer.allocUnsafe(ENTRY.bytes);
  head[ENTRY.kind] = ENTRY_KINDS.indexOf(kind);
  head.writeUIntLE(term, ENTRY.term, 6);
  head.writeUIntLE(bytes.length, ENTRY.length, 6);
  return head;
}

/** Returns the region number of an encoded message. */
export function regionOfMessage(bytes: Buffer): number {
  return bytes[1];
}

/** Decodes a message. Its log entries refer to `bytes` and are not copied. Throws BadMessageError. */
export function decodeMessage(bytes: Buffer): Message {
  const kind = bytes[0];
  if (!(kind < KINDS.length)) throw new BadMessageError('a message has an unknown kind');
  const end = headBytes(kind);
  const hasEntries = KINDS[kind] === 'append';
  const hasTrailer = KINDS[kind] === 'appended' && TRAILER_BYTES.includes(bytes.length - end);
  if (hasEntries || hasTrailer ? bytes.length < end : bytes.length !== end)
    throw new BadMessageError('a message has a wrong length');
  const message: Record<string, unknown> = { kind: KINDS[kind] };
  for (const { name, isFlag, at } of LAYOUTS[kind]) {
    const value = decodeNumber(bytes, at, name);
    message[name] = isFlag ? value !== 0 : value;
  }
  if (hasTrailer) Object.assign(message, decodeTrailer(bytes, end));
  if (hasEntries) message['entries'] = decodeEntries(bytes, end, message['previousIndex'] as number);
  return message as unknown as Message;
}

/** Decodes the optional trailer of an `appended` message. */
function decodeTrailer(bytes: Buffer, at: number): Pick<AppendResponse, 'failedIndex' | 'space' | 'promiseMs'> {
  const failedIndex = decodeNumber(bytes, at, 'failedIndex');
  if (bytes.length === at + 8) return { failedIndex };
  const space = SPACES.at(decodeNumber(bytes, at + 8, 'space'));
  const hasPromise = bytes.length > at + 16;
  if (space === undefined || (space === 'ok' && !hasPromise))
    throw new BadMessageError('a message has an unknown state of a disk');
  return {
    ...(failedIndex > 0 && { failedIndex }),
    ...(space !== 'ok' && { space }),
    ...(hasPromise && { promiseMs: decodeNumber(bytes, at + 16, 'promiseMs') }),
  };
}

function decodeEntries(bytes: Buffer, at: number, previousIndex: number): LogEntry[] {
  const entries: LogEntry[] = [];
  while (at < bytes.length) {
    const start = at + ENTRY.bytes;
    const end = start > bytes.length ? start : start + bytes.readUIntLE(at + ENTRY.length, 6);
    const kind = ENTRY_KINDS.at(bytes[at + ENTRY.kind]);
    if (end > bytes.length || kind === undefined) throw new BadMessageError('a message has a malformed log entry');
    const term = bytes.readUIntLE(at + ENTRY.term, 6);
    entries.push({ index: previousIndex + 1 + entries.length, term, kind, bytes: bytes.subarray(start, end) });
    at = end;
  }
  return entries;
}
