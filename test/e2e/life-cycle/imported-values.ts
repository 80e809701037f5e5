/** Values that arrive in the forms of other servers: Bloom filters in chunks, and payloads of newer RDB versions. */
import { RDB_TYPE } from '../../../src/storage/keyspace/rdb/rdb-types.ts';
import { listpackOf } from '../../compat/old-forms.ts';
import type { MixedValues, Words } from '../../support/mixed-values.ts';
import { joined, longLength, sealedAs } from '../../support/module-payloads.ts';

/** Each function returns the commands that create `key` with a value of at most about `bytes`. */
type Importer = (random: MixedValues, key: string, bytes: number) => Words[];

const CHUNK_BYTES = 1 << 20;
const FILTER_CAPACITY = 50;
const REDIS_8_10 = 15;
const FIELDS = ['7', 'age', 'name'];

const rdbString = (bytes: Buffer): Buffer => joined(longLength(bytes.length), bytes);
const rdbText = (text: string): Buffer => rdbString(Buffer.from(text, 'latin1'));
const payloadOf = (version: number, type: number, ...parts: (string | Buffer)[]): Buffer =>
  sealedAs(version, joined(Buffer.of(type), ...parts));
const restore = (key: string, payload: Buffer): Words[] => [['RESTORE', key, 0, payload.toString('latin1')]];

/** Returns RedisBloom's header of an empty scaling filter with one layer. filter-chunks.ts has the layout. */
function redisFilterHeader(bytes: number): string {
  const header = Buffer.alloc(73);
  const words = { 8: 1, 12: 5, 16: 2, 20: bytes, 28: 8 * bytes, 60: 7, 64: FILTER_CAPACITY };
  for (const [offset, word] of Object.entries(words)) header.writeUInt32LE(word, Number(offset));
  return header.toString('latin1');
}

/** Loads a filter of RedisBloom, and adds so many items that it gets layers of Skein, too. */
const redisFilter: Importer = (random, key, bytes) => {
  const size = 8 * Math.ceil(bytes / 8);
  const commands: Words[] = [['BF.LOADCHUNK', key, 1, redisFilterHeader(size)]];
  for (let start = 0; start < size; start += CHUNK_BYTES) {
    const end = Math.min(start + CHUNK_BYTES, size);
    commands.push(['BF.LOADCHUNK', key, end + 1, random.text(end - start)]);
  }
  return [...commands, ['BF.MADD', key, ...Array.from({ length: 4 * FILTER_CAPACITY }, (_, n) => n)]];
};

export const IMPORTERS: Readonly<Record<string, Importer>> = {
  'redis-filter': redisFilter,
  'compact-listpack': (random, key) => {
    const lists = [FIELDS, [0, '', 42, random.text(20)]].map((elements) => rdbString(listpackOf(elements)));
    return restore(key, payloadOf(REDIS_8_10, RDB_TYPE.hashTemplateListpack, '00', ...lists));
  },
  'compact-array': (random, key, bytes) => {
    const texts = [...FIELDS, '', '42', random.binary(bytes)].map(rdbText);
    return restore(key, payloadOf(REDIS_8_10, RDB_TYPE.hashTemplateArray, '01', longLength(FIELDS.length), ...texts));
  },
  'newer-version': (random, key, bytes) => restore(key, payloadOf(17, RDB_TYPE.string, rdbText(random.binary(bytes)))),
  'no-checksum': (random, key, bytes) => {
    const payload = payloadOf(14, RDB_TYPE.string, rdbText(random.binary(bytes)));
    return restore(key, payload.fill(0, payload.length - 8));
  },
  // Older servers write three bytes for the back length of an element of 16383 bytes.
  'wide-back-length': (random, key) => {
    const list = joined('00000000 0200 8161 02', 'f0 fa3f0000', Buffer.from(random.text(16_378)), '00ffff ff');
    list.writeUInt32LE(list.length);
    return restore(key, payloadOf(11, RDB_TYPE.hashListpack, rdbString(list)));
  },
};
