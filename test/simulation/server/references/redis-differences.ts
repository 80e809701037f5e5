/** What Redis 8.8 cannot replay, and where its replies may differ (docs/guide/differences.md). */
import { COMMANDS } from '../../../../src/features/list.ts';
import { RDB_TYPE } from '../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { newerRepliesAgree } from '../../../e2e/differential/newer-stream-agreement.ts';
import { withoutRounded } from '../../../e2e/differential/twin-run.ts';
import { isExcluded, tokensOf } from '../../../e2e/fuzz/odd-commands.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, ReplyError } from '../../../support/reply-reader.ts';
import { ABSENT, type Value } from '../oracles/values.ts';
import type { Outcome } from './outcomes.ts';

/** The words that occur in COMMAND DOCS of Redis, in capitals, by command name. */
export type Vocabulary = ReadonlyMap<string, ReadonlySet<string>>;

/** Skein stores later expiry times as 2^53 ms. */
const LATE_MS = 2 ** 52;
/** Redis loads no field that expires after 2^48 ms, unlike Skein and Valkey. The replay needs room to shift it. */
const LATE_FIELD_MS = 2 ** 47;
/** A lifetime above this may come from an absolute time, which the replay shifts as if it were relative. */
const LONG_LIFE_MS = 10 ** 10;
/** The `proto-max-bulk-len` of COMMON_SETTINGS. Redis closes a connection that sends a longer argument. */
const MAX_BULK_BYTES = 2 ** 20;
const TIME_REPLY = /^H?(P?)(TTL|EXPIRETIME)$/;

/** Lines, with their words joined by spaces, that Redis cannot repeat, by reason. */
const OMITTED_LINES: Readonly<Record<string, RegExp>> = {
  'its result is random': /^(SPOP|[HSZ]RAND\w+|[HSZ]SCAN) /,
  'it shows or takes an encoding': /^(DUMP|RESTORE|OBJECT|MEMORY|PFDEBUG|ARINFO) | ~ /,
  'Redis accepts an invalid argument': /^(LSET \S+ -?\d{10}|SET .* (NX|XX|IF\w+) (.* )?(NX|XX|IF\w+)( |$))/s,
  'the limit of its timeout depends on the clock': /^XREAD\w* (.* )?BLOCK 922337\d{13} /s,
  'Redis allocates memory for its whole COUNT': /^XAUTOCLAIM .* COUNT \d{9,18}( |$)/s,
  'Skein rounds its delivery count up': /^X\w+ .* RETRYCOUNT \d{15,16}( |$)/s,
  'it stores some of the members at equal distances': /^GEO(?=.*STORE ).* COUNT /s,
  'it cannot run in a transaction': /^WATCH /,
  'it uses the clock of a stream':
    /^(XADD .* \*( |$)|XADD .* IDMP|XIDMPRECORD|X\w+ .* (IDLE|CLAIM) |X(AUTO)?CLAIM \S+ \S+ \S+ [^0])/s,
};

/** For some commands: the parts of a reply that may differ, and their normal form. */
const MASKS: readonly (readonly [commands: RegExp, part: RegExp, replace: (all: string, group: string) => string])[] = [
  // Skein gives coordinates 17 decimals, and Redis 8 their shortest exact form.
  [/^GEO/, /(?:\$\d+\r\n|,)(-?\d+\.\d+(?:e-\d+)?)\r\n/g, (_, number) => `,${Number(number).toFixed(9)}\r\n`],
  // The sizes of nodes are settings, and the ids of producers expire.
  [/^XINFO/, /((?:radix-tree|[pi]ids)-\w+\r\n):\d+/g, (_, name) => `${name}:0`],
  // Only the compact encoding stores the score -0 as 0.
  [/^B?Z/, /(\$2\r\n|,)-0\r\n/g, (_, type) => (type === ',' ? ',0\r\n' : '$1\r\n0\r\n')],
  // Redis does not always find the fewest digits of a score.
  [/^B?Z/, /(?:\$\d+\r\n|,)(-?(?:\d{17}0{2,}|[\d.]+e[+-]\d+))\r\n/g, (_, number) => `,${Number(number)}\r\n`],
];

export const rdbTypeOf = ({ payload }: Value): number => payload.charCodeAt(0);

/** Returns true for the texts that SORT may take for numbers in Skein and Redis 7, but not in Redis 8. */
export const isLenientNumber = (text: string): boolean => /^$|^\s+\S|\0/.test(text);

/** Returns the reason why Redis cannot repeat a request, or null. */
export function findOmission({ unit, accesses, serverMs }: Outcome, vocabulary: Vocabulary): string | null {
  for (const words of unit.lines) {
    const omission = findOmittedLine(words, vocabulary);
    if (omission !== null) return omission;
  }
  const values = [...accesses.values()].flatMap(({ before, after }) => [before, after]).filter((one) => one !== ABSENT);
  if (values.some((value) => rdbTypeOf(value) === RDB_TYPE.moduleValue)) return 'a value needs a module';
  if (values.some(({ payload }) => payload.length > MAX_BULK_BYTES)) return 'a value is too long for RESTORE';
  if (values.some(({ expiresAt }) => expiresAt === serverMs)) return 'a key expires in that millisecond';
  const timedHashes = values.filter((value) => rdbTypeOf(value) === RDB_TYPE.hashWithExpiries);
  const firstFieldMs = ({ payload }: Value): number =>
    Number(Buffer.from(payload.slice(1, 9), 'latin1').readBigInt64LE());
  if (timedHashes.some((hash) => firstFieldMs(hash) <= serverMs)) return 'a field has expired';
  if (timedHashes.some((hash) => firstFieldMs(hash) > LATE_FIELD_MS)) return 'a field expires too late for Redis';
  const comparesTimes = unit.lines.some(
    (words) => /EXPIRE/.test(words[0]) && words.some((word) => /^(GT|LT)$/.test(word)),
  );
  const livesLong = ({ expiresAt }: Value): boolean => expiresAt !== Infinity && expiresAt > serverMs + LONG_LIFE_MS;
  const readsFieldTimes = unit.lines.some(([name]) => name.startsWith('H') && TIME_REPLY.test(name));
  if ((comparesTimes && values.some(livesLong)) || ((comparesTimes || readsFieldTimes) && timedHashes.length > 0))
    return 'it depends on a time that cannot be shifted exactly';
  return null;
}

function findOmittedLine(words: Words, vocabulary: Vocabulary): string | null {
  const [name] = words;
  if (name === 'SELECT') return null;
  const top = COMMANDS.byName(name)!;
  const { spec } = top.isContainer
    ? COMMANDS.byId.find((one) => one.fullName === `${name}|${words[1]}`.toLowerCase())!
    : top;
  const known = vocabulary.get(name.toLowerCase());
  if (known === undefined || top.spec.module !== undefined) return 'Redis lacks a command';
  const option = tokensOf(spec.arguments).find((token) => !known.has(token.toUpperCase()) && words.includes(token));
  if (option !== undefined) return `Redis lacks ${name} with ${option}`;
  if (spec.keys.length === 0) return 'it uses all keys';
  if (isExcluded(words, 'redis-8.8')) return 'its result is undefined';
  const line = words.map((word) => word.slice(0, 20).replace(/\s/g, '_') || '_').join(' ');
  return Object.keys(OMITTED_LINES).find((reason) => OMITTED_LINES[reason].test(line)) ?? null;
}

/** Returns true if two times or lifetimes, in units of `unitMs`, are equal on one of the two clocks. */
export function isSameTime(theirs: number, ours: number, shiftMs: number, unitMs: number): boolean {
  if (theirs === ours || Math.min(theirs, ours) * unitMs > LATE_MS) return true;
  return theirs >= 0 && ours >= 0 && Math.abs(Math.abs(theirs - ours) * unitMs - Math.abs(shiftMs)) < unitMs;
}

/** `shiftMs` is the amount by which the clock of Redis is ahead. */
export function agreesWithRedis(
  words: Words,
  theirs: Buffer,
  ours: Buffer,
  shiftMs: number,
  isInScript: boolean,
): boolean {
  if (theirs.equals(ours)) return true;
  const [left, right] = [decodeReply(theirs), decodeReply(ours)];
  // Some errors have the wording of Redis 7.
  if (left instanceof ReplyError && right instanceof ReplyError)
    return left.message.split(' ')[0] === right.message.split(' ')[0];
  const time = TIME_REPLY.exec(words[0]);
  if (time !== null && !words[0].startsWith('H')) {
    // A script rounds the latest times up to 2^63, which overflows in its reply.
    const theirTime = isInScript && Number(left) === -(2 ** 63) ? 2 ** 63 : Number(left);
    return isSameTime(theirTime, Number(right), shiftMs, time[1] ? 1 : 1000);
  }
  const normal = (reply: Buffer): Buffer => {
    let text = (isInScript ? withoutRounded(reply) : reply).toString('latin1');
    for (const [commands, part, replace] of MASKS) if (commands.test(words[0])) text = text.replace(part, replace);
    return Buffer.from(text, 'latin1');
  };
  return newerRepliesAgree(words, normal(theirs), normal(ours));
}
