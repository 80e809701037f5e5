/** The data of the format fixtures: a value of each type, and each kind of record that a format has added. */
import { joined, sealed } from '../../support/module-payloads.ts';
import type { Command } from '../../support/resp-client.ts';

export interface Sample {
  /** A version that rejects the first write does not get the sample. */
  readonly writes: readonly Command[];
  /** Their replies must be the same in all versions. */
  readonly reads: readonly Command[];
}

const FAR_MS = 4_000_000_000_000;
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
/** The payload of a Redis filter after BF.RESERVE f 0.1 10 and BF.ADD f item1. */
const REDIS_FILTER = sealed(
  joined(
    '07 813016e5a289bef804 0201 0201 0205 0202',
    '020a 040000000000000000 0205 040000000000000000 024040 0200 0508 0108008000042000 0201 00',
  ),
);

/** In a command, `@` stands for the prefix of the keys. */
const WRITES_AND_READS: readonly [writes: string, reads: string][] = [
  [`SET @text hello PXAT ${FAR_MS}; APPEND @text !`, 'GET @text; PEXPIRETIME @text'],
  ['INCRBY @count 41; INCR @count; SET @gone 1; DEL @gone', 'GET @count; EXISTS @gone'],
  ['MSET @a 1 @b 2 @c 3 @d 4; MULTI; INCR @a; INCR @b; RENAME @c @e; EXEC', 'MGET @a @b @c @d @e'],
  // RENAME records a large value in parts if it moves to another shard.
  [
    'SETRANGE @large 1100000 end; RENAME @large @large2; RENAME @large2 @large3; RENAME @large3 @large4',
    'STRLEN @large4; GETRANGE @large4 -4 -1',
  ],
  [`RPUSH @list ${numbers(300).join(' ')}; LPOP @list`, 'LRANGE @list 0 -1'],
  ['SADD @ints 1 2 3; SADD @set a b c', 'SMEMBERS @ints; SMISMEMBER @set a b c d; SCARD @set'],
  ['HSET @hash a 1 b two', 'HMGET @hash a b; HLEN @hash'],
  [`ZADD @zset 1.5 a 2 b; ZADD @long-zset 1 ${'m'.repeat(70)}`, 'ZRANGE @zset 0 -1 WITHSCORES; ZRANGE @long-zset 0 -1'],
  ['PFADD @distinct a b c', 'PFCOUNT @distinct'],
  [
    'XADD @stream 1-1 a 1; XADD @stream 2-1 b 2; XGROUP CREATE @stream g 0; XREADGROUP GROUP g c COUNT 1 STREAMS @stream >',
    'XRANGE @stream - +; XPENDING @stream g',
  ],
  [`HSETEX @fields PXAT ${FAR_MS} FIELDS 1 a 1`, 'HGET @fields a; HPEXPIRETIME @fields FIELDS 1 a'],
  ['JSON.SET @json $ {"a":[1,2.5,"x"]}; JSON.ARRAPPEND @json $.a null', 'JSON.GET @json'],
  ['BF.MADD @bloom a b c', 'BF.MEXISTS @bloom a b c d; BF.CARD @bloom'],
  ['CF.ADD @cuckoo a', 'CF.MEXISTS @cuckoo a b'],
  ['CMS.INITBYDIM @counts 10 2; CMS.INCRBY @counts a 5', 'CMS.QUERY @counts a'],
  ['TOPK.RESERVE @top 2; TOPK.ADD @top a a b', 'TOPK.LIST @top'],
  ['TDIGEST.CREATE @digest; TDIGEST.ADD @digest 1 2 3', 'TDIGEST.MAX @digest'],
  ['VADD @vectors VALUES 2 1 0 a; VADD @vectors VALUES 2 0 1 b', 'VSIM @vectors VALUES 2 1 0.1'],
  ['ARSET @array 5 a b', 'ARGET @array 6; ARLEN @array'],
  ['TS.ADD @series 10 1.5; TS.ADD @series 20 2.5', 'TS.RANGE @series - +'],
  ['FT.SUGADD @suggestions hello 1', 'FT.SUGGET @suggestions he'],
  ['FT.CREATE @index PREFIX 1 @doc SCHEMA t TEXT; HSET @doc t hello', 'FT.SEARCH @index hello NOCONTENT'],
  ['SELECT 3; SET @text three; SELECT 0', 'SELECT 3; GET @text; SELECT 0'],
];

/** Returns the samples, whose keys begin with `prefix`. */
export function samples(prefix: string): Sample[] {
  const parse = (text: string): Command[] => text.split('; ').map((line) => line.replaceAll('@', prefix).split(' '));
  const name = prefix.replace(/\W/g, '');
  const library = `#!lua name=${name}\nredis.register_function('${name}', function() return 7 end)`;
  return [
    ...WRITES_AND_READS.map(([writes, reads]) => ({ writes: parse(writes), reads: parse(reads) })),
    { writes: [['FUNCTION', 'LOAD', library]], reads: [['FCALL', name, 0]] },
    {
      writes: [['RESTORE', `${prefix}imported`, 0, REDIS_FILTER], ...parse('BF.ADD @imported own')],
      reads: parse('BF.MEXISTS @imported item1 item2 own'),
    },
  ];
}
