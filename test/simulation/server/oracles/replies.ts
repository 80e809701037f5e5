/** Compares a server's reply with the twin's. Where chance or the layout decides, any valid reply is accepted. */
import { COMMANDS } from '../../../../src/features/list.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { type Reply, ReplyError } from '../../../support/reply-reader.ts';

/** These fields of XINFO describe the layout, activity that is not replicated, or ids that expire. */
export const LOCAL_STREAM_FIELDS = /^(radix-tree-.*|seen-time|active-time|idle|inactive|[pi]ids-.*)$/;
/** These fields of TS.INFO describe the chunks, which the twin has built anew from a payload. */
const LOCAL_SERIES_FIELDS = /^(memoryUsage|chunkCount|Chunks)$/;

/** The reads that return some of the members of their key, each with the read that returns all. */
const ALL_MEMBERS: Readonly<Record<string, (key: string) => Words>> = {
  SRANDMEMBER: (key) => ['SMEMBERS', key],
  SSCAN: (key) => ['SMEMBERS', key],
  HRANDFIELD: (key) => ['HGETALL', key],
  HSCAN: (key) => ['HGETALL', key],
  ZRANDMEMBER: (key) => ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
  ZSCAN: (key) => ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
  VRANDMEMBER: (key) => ['VRANGE', key, '-', '+'],
};

/** What a comparison may ask of the twin. */
export interface Judge {
  /** Returns true if two results of DUMP mean the same. */
  isSamePayload(a: string, b: string): boolean;
  /** Runs a read on the values that the request has left. */
  read(words: Words): Reply;
}

/**
 * Returns true if `real` is a valid reply to a request. `isList` is true for a transaction or a script, which has one
 * result for each of its lines.
 */
export function isValidReply(
  real: Reply,
  twin: Reply,
  lines: readonly Words[],
  isList: boolean,
  judge: Judge,
): boolean {
  if (!isList && lines.length === 1) return isValidResult(real, twin, lines[0], true, judge);
  if (!Array.isArray(real) || !Array.isArray(twin) || twin.length !== lines.length) return isSame(real, twin, lines);
  // The members that a line has found are known only if no other line can have changed them.
  const isLast = (i: number): boolean => lines.slice(i + 1).every(([name]) => isRead(name));
  return (
    real.length === twin.length && lines.every((words, i) => isValidResult(real[i], twin[i], words, isLast(i), judge))
  );
}

function isRead(name: string): boolean {
  return COMMANDS.byName(name)?.spec.flags.includes('readonly') === true;
}

function isValidResult(real: Reply, twin: Reply, words: Words, knowsMembers: boolean, judge: Judge): boolean {
  const [name, key] = words;
  if (isSame(real, twin, [words])) return true;
  if (name === 'DUMP') return typeof real === 'string' && typeof twin === 'string' && judge.isSamePayload(real, twin);
  if (!(name in ALL_MEMBERS) || [real, twin].some((reply) => reply === null || reply instanceof ReplyError))
    return false;
  const isScan = name.endsWith('SCAN');
  const [items, twinItems] = [real, twin].map((reply) => leavesOf(isScan ? (reply as Reply[])[1] : reply));
  if (!isScan && items.length !== twinItems.length) return false;
  if (!knowsMembers) return true;
  const all = leavesOf(judge.read(ALL_MEMBERS[name](key)));
  const hasValues = isScan
    ? name !== 'SSCAN' && !words.slice(3).some((word) => /^NO(VALUES|SCORES)$/.test(word))
    : words.slice(3).some((word) => word.startsWith('WITH'));
  const isPaired = /^[HZ]/.test(name);
  // A score is a number in RESP3, and otherwise text.
  const textOf = (value: Reply): string =>
    String(name[0] === 'Z' ? Number(String(value).replace('inf', 'Infinity')) : value);
  const entriesOf = (list: Reply[], width: number): string[] =>
    list.flatMap((item, i) => (i % width > 0 ? [] : hasValues ? `${item} ${textOf(list[i + 1])}` : String(item)));
  const [entries, known] = [entriesOf(items, hasValues ? 2 : 1), new Set(entriesOf(all, isPaired ? 2 : 1))];
  // Only a negative count allows repetitions.
  const mayRepeat = isScan || Number(words[2]) < 0;
  return entries.every((entry) => known.has(entry)) && (mayRepeat || new Set(entries).size === entries.length);
}

function leavesOf(reply: Reply): Reply[] {
  if (reply instanceof Map) return [...reply].flat(1);
  return Array.isArray(reply) ? reply.flatMap(leavesOf) : [reply];
}

function isSame(real: Reply, twin: Reply, lines: readonly Words[]): boolean {
  const isUnordered = lines.some(([name]) =>
    COMMANDS.byName(name)?.spec.tips?.includes('nondeterministic_output_order'),
  );
  const localFields = lines.some(([name]) => name === 'XINFO') ? LOCAL_STREAM_FIELDS : LOCAL_SERIES_FIELDS;
  const isLocal = (name: Reply | undefined): boolean => typeof name === 'string' && localFields.test(name);
  const normal = (reply: Reply): string => {
    const items = reply instanceof Map ? [...reply].flat(1) : reply;
    // Some errors repeat the command's name as it was spelled.
    if (items instanceof ReplyError) return items.message.toLowerCase();
    if (items === '-0' || items === '0') return '0';
    if (!Array.isArray(items)) return typeof items === 'string' ? JSON.stringify(items) : String(items);
    const kept = items.filter((_, i) => !isLocal(items[i - 1])).map(normal);
    return `[${isUnordered ? kept.sort() : kept}]`;
  };
  return normal(real) === normal(twin);
}
