/** The keys that the fuzzer uses, and commands that give each a value of the type in its name. */
import type { Reply } from '../../support/reply-reader.ts';
import { LIBRARY, SCRIPT } from './argument-values.ts';

export type Words = string[];

/** Rules name these prefixes, so a command with two keys often crosses from one rule to another. */
export const PREFIXES = ['plain:', 'cache:'];
/** With two or four shards, the first two tags are in different shards. */
export const TAGS = ['{a}', '{b}'];
/** These keys have a meaning for the server, or an unusual form. */
export const ODD_KEYS = ['', '{a}:history:plain:string{a}', '{a}:history:cache:list{a}', 'DB', `${'k'.repeat(300)}{a}`];

const MANY = Array.from({ length: 140 }, (_, i) => String(i));
const ENTRIES = ['XADD 1-1 a 1', 'XADD 2-0 b 2', 'XADD 3-5 a 3', 'XADD 4-0 a 4'];

/**
 * The variants of each type. A line is a command without its key; `_` marks a key that is not the first argument, and
 * `*` a second key.
 */
const SAMPLES: Readonly<Record<string, readonly (readonly string[])[]>> = {
  string: [['SET 12'], ['SET a'], ['SET 1.5 PX 100000'], ['SET 9223372036854775806']],
  list: [['RPUSH 2 1 12'], ['RPUSH a b c a'], [`RPUSH ${MANY.join(' ')}`]],
  set: [['SADD 1 2 12'], ['SADD a b c 1'], [`SADD a b ${MANY.join(' ')}`]],
  'sorted-set': [['ZADD 1 a 2 b 3 c'], ['ZADD 0 a 0 b inf 1'], [`ZADD 1 a ${MANY.map((n) => `${n} ${n}`).join(' ')}`]],
  hash: [
    ['HSET a 1 b 2 c x'],
    ['HSET a 1 b 2.5 c 3', 'HPEXPIRE 100000 FIELDS 1 a', 'HPEXPIRE 3 FIELDS 1 b'],
    [`HSET a 1 b ${'v'.repeat(100)}`, 'HPEXPIRE 100000 FIELDS 1 b'],
  ],
  stream: [
    [...ENTRIES, 'XGROUP CREATE _ a 0', 'XREADGROUP GROUP a a COUNT 2 STREAMS _ >'],
    [...ENTRIES, 'XGROUP CREATE _ a 0', 'XGROUP CREATE _ b 0', 'XREADGROUP GROUP a b STREAMS _ >', 'XDEL 2-0'],
    ['XGROUP CREATE _ a $ MKSTREAM'],
  ],
  array: [
    ['ARINSERT a 12 1.5'],
    ['ARRING 3 a b c 1', 'ARSET 9007199254740993 b'],
    [`ARRING 100 ${MANY.join('-element ')}`],
  ],
  json: [
    ['JSON.SET $ {"a":[1,2,{"a":[]}],"b":"x","c":true,"n":5}'],
    [`JSON.SET $ {"a":[${MANY.map((n) => `"${n.repeat(30)}",${n}`)}],"b":"x","c":false,"n":1.5}`],
  ],
  bf: [['BF.MADD a b'], ['BF.INSERT CAPACITY 2 NONSCALING ITEMS a'], [`BF.MADD ${MANY.join(' ')}`]],
  cf: [
    ['CF.INSERT ITEMS a b'],
    ['CF.RESERVE 4 EXPANSION 0', 'CF.ADD a'],
    [`CF.INSERT CAPACITY 32 ITEMS a ${MANY.join(' ')}`],
  ],
  cms: [['CMS.INITBYDIM 5 2'], ['CMS.INITBYDIM 5 2', 'CMS.INCRBY a 3 b 4000000000']],
  topk: [['TOPK.RESERVE 3'], ['TOPK.RESERVE 2 2 2 0.9', `TOPK.ADD a a b ${MANY.join(' ')}`]],
  tdigest: [['TDIGEST.CREATE'], ['TDIGEST.CREATE COMPRESSION 10', `TDIGEST.ADD ${MANY.join(' ')}`]],
  'vector-set': [
    ['VADD VALUES 2 1 2 a SETATTR {"n":1}', 'VADD VALUES 2 2 -1 b', 'VADD VALUES 2 0 0 c'],
    ['VADD VALUES 1 1 a', ...MANY.slice(0, 20).map((n) => `VADD VALUES 1 ${n} ${n} SETATTR {"n":${n}}`)],
    ['VADD REDUCE 1 VALUES 2 1 2 a NOQUANT', 'VADD REDUCE 1 VALUES 2 1 -3 b NOQUANT'],
    ['VADD VALUES 2 1 -2 a BIN'],
  ],
  timeseries: [
    ['TS.ADD 1 1 DUPLICATE_POLICY LAST LABELS a a b 1', 'TS.ADD 5 2.5', 'TS.ADD 12 nan'],
    ['TS.CREATE ENCODING UNCOMPRESSED CHUNK_SIZE 48 LABELS a b', `TS.MADD ${MANY.map((n) => `_ ${n} ${n}`).join(' ')}`],
    ['TS.CREATE RETENTION 100 DUPLICATE_POLICY SUM'],
    // The destination is another sample key, which usually is in another shard.
    [
      'TS.ADD 1 1 DUPLICATE_POLICY MAX',
      'DEL *',
      'TS.CREATE * LABELS a a',
      'TS.CREATERULE _ * AGGREGATION twa 3',
      'TS.ADD 2 7',
    ],
    // A generated TS.DELETERULE rarely names both keys of a rule.
    ['TS.ADD 1 1', 'DEL *', 'TS.CREATE *', 'TS.CREATERULE _ * AGGREGATION avg 2', 'TS.ADD 5 2', 'TS.DELETERULE _ *'],
  ],
  suggestion: [
    ['FT.SUGADD a 1', 'FT.SUGADD B 2.5 PAYLOAD x', 'FT.SUGADD b inf'],
    MANY.map((n) => `FT.SUGADD ${n} ${n}`),
  ],
  geo: [['GEOADD 1 1 a 1.5 2 b 13.4 50 c']],
  hyperloglog: [['PFADD a b c'], [`PFADD ${MANY.join(' ')}`]],
};

export const TYPES = Object.keys(SAMPLES);

/** Returns the key type that the commands of a group work on, or undefined if they work on any type. */
export function typeOfGroup(group: string): string | undefined {
  return group === 'bitmap' ? 'string' : TYPES.find((type) => type === group);
}

/** Returns, for each variant of `type`, the commands that replace `key` with it. */
export function samplesOf(type: string, key: string, partner = partnerOf(key)): Words[][] {
  return SAMPLES[type].map((lines) => [['DEL', key], ...lines.map((line) => withKeys(line.split(' '), key, partner))]);
}

/** Returns the key with the other hash tag. */
function partnerOf(key: string): string {
  return key.includes(TAGS[0]) ? key.replace(TAGS[0], TAGS[1]) : key.replace(TAGS[1], '') + TAGS[0];
}

function withKeys(words: Words, key: string, partner: string): Words {
  if (words.includes('*')) return words.map((word) => (word === '_' ? key : word === '*' ? partner : word));
  return words.includes('_') ? words.map((word) => (word === '_' ? key : word)) : words.toSpliced(1, 0, key);
}

/** Arguments that only a server can produce. All strings are latin1. */
export interface Payloads {
  readonly values: readonly string[];
  readonly libraries: string;
  readonly scriptSha: string;
}

/** Collects a DUMP payload of each sample. `call` runs one command on the server. */
export async function collectPayloads(call: (words: Words) => Reply | Promise<Reply>): Promise<Payloads> {
  const values: string[] = [];
  for (const commands of TYPES.flatMap((type) => samplesOf(type, 'sample', '{sample}'))) {
    await Promise.all(commands.map(call));
    values.push(String(await call(['DUMP', 'sample'])));
  }
  await call(['FUNCTION', 'LOAD', 'REPLACE', LIBRARY]);
  const libraries = String(await call(['FUNCTION', 'DUMP']));
  return { values, libraries, scriptSha: String(await call(['SCRIPT', 'LOAD', SCRIPT])) };
}
