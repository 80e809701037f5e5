/**
 * Compares COMMAND INFO and COMMAND DOCS of every command with Redis 7.0: arity, flags, keys, ACL categories, tips,
 * versions and argument structure. Descriptions are not compared, because Skein has its own wording. `REDIS_7_2` lists
 * the properties in which Redis 7.2 differs.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { COMMANDS } from '../../src/features/list.ts';
import { describeWith } from '../support/describe-with.ts';
import { STOCK } from '../support/server-command.ts';
import { ServerProcess } from '../support/server-process.ts';
import { allFacts, type Facts, ownFacts } from './command-facts.ts';
import { isNewerThanStock } from './newer-commands.ts';

/**
 * These properties are not compared, because they follow Redis 7.2 or later (MAXAGE, IFEQ, DIFF …) rather than 7.0.15.
 */
const REDIS_7_2: Readonly<Record<string, readonly string[]>> = {
  'acl|deluser': ['tips'],
  'acl|load': ['tips'],
  'acl|log': ['history'],
  'acl|save': ['tips'],
  'acl|setuser': ['tips'],
  bgsave: ['arguments', 'history'],
  'client|list': ['arguments', 'history'],
  'client|kill': ['arguments', 'history'],
  'client|reply': ['arguments'],
  'client|unblock': ['arguments'],
  'cluster|addslotsrange': ['arguments'],
  'cluster|delslotsrange': ['arguments'],
  'cluster|meet': ['arguments'],
  'cluster|replicate': ['arity', 'arguments', 'history'],
  'cluster|reset': ['arguments'],
  'cluster|setslot': ['arguments', 'history'],
  // These commands are allowed while the data is loading.
  'cluster|info': ['flags'],
  'cluster|links': ['flags'],
  'cluster|myid': ['flags'],
  'cluster|nodes': ['flags'],
  'cluster|shards': ['flags'],
  'cluster|slots': ['flags'],
  // Scripts may call these commands, which then do not block.
  blpop: ['flags'],
  brpop: ['flags'],
  blmove: ['flags'],
  brpoplpush: ['flags'],
  bzpopmin: ['flags'],
  bzpopmax: ['flags'],
  wait: ['flags', 'acl'],
  'config|get': ['arguments'],
  'config|set': ['arguments'],
  'config|resetstat': ['tips'],
  'config|rewrite': ['tips'],
  flushall: ['arguments'],
  flushdb: ['arguments'],
  hello: ['arguments'],
  quit: ['doc_flags', 'deprecated_since', 'replaced_by'],
  randomkey: ['tips'],
  scan: ['tips'],
  shutdown: ['arguments', 'history'],
  'command|getkeys': ['arity', 'arguments'],
  'command|getkeysandflags': ['arity', 'arguments'],
  lcs: ['arguments'],
  set: ['arguments', 'history'],
  setnx: ['deprecated_since', 'doc_flags', 'replaced_by'],
  setex: ['deprecated_since', 'doc_flags', 'replaced_by'],
  psetex: ['deprecated_since', 'doc_flags', 'replaced_by'],
  getset: ['replaced_by'],
  migrate: ['arguments'],
  move: ['arity', 'arguments'],
  mset: ['arguments'],
  msetnx: ['arguments'],
  hset: ['arguments'],
  hscan: ['arguments'],
  hmset: ['arguments'],
  // Subscriptions allocate memory, so these commands fail with OOM when `maxmemory` is exceeded.
  subscribe: ['flags'],
  ssubscribe: ['flags'],
  psubscribe: ['arguments', 'flags'],
  bitcount: ['arguments'],
  bitpos: ['arguments'],
  bitop: ['arguments'],
  bitfield: ['arguments'],
  bitfield_ro: ['arguments'],
  zadd: ['arguments'],
  zscan: ['arguments'],
  zunion: ['arguments'],
  zinter: ['arguments'],
  zunionstore: ['arguments'],
  zinterstore: ['arguments'],
  zrange: ['arguments'],
  zrangestore: ['arguments'],
  zrangebyscore: ['arguments'],
  zrevrangebyscore: ['arguments'],
  zrangebylex: ['arguments'],
  zrevrangebylex: ['arguments'],
  geoadd: ['arguments'],
  geohash: ['arguments'],
  geopos: ['arguments'],
  geosearch: ['arguments'],
  geosearchstore: ['arguments'],
  georadius: ['arguments'],
  georadius_ro: ['arguments'],
  georadiusbymember: ['arguments'],
  georadiusbymember_ro: ['arguments'],
  zrank: ['arity', 'arguments', 'history'],
  zrevrank: ['arity', 'arguments', 'history'],
  xadd: ['arguments', 'history'],
  xtrim: ['arguments', 'history'],
  xsetid: ['arguments'],
  xreadgroup: ['arguments'],
  xclaim: ['arguments'],
  'xgroup|create': ['arguments'],
  'xgroup|setid': ['arguments'],
  'xgroup|destroy': ['arguments'],
  'xgroup|createconsumer': ['arguments'],
  'xgroup|delconsumer': ['arguments'],
  'xinfo|stream': ['arguments', 'history'],
  'xinfo|consumers': ['arguments', 'history'],
};

describeWith(['redis-server'], 'command metadata matches Redis', () => {
  let stock: ServerProcess;
  let ours: Map<string, Facts>;
  let theirs: Map<string, Facts>;

  beforeAll(async () => {
    stock = await ServerProcess.start({ command: STOCK });
    const client = await stock.connect(3);
    const names = COMMANDS.topLevel.map((command) => command.fullName);
    theirs = await allFacts((...words) => client.call(...words), names);
    ours = await ownFacts(names);
    client.close();
  });
  afterAll(() => stock.remove());

  it.each(
    COMMANDS.topLevel
      .flatMap((command) => [command, ...command.shownSubcommands()])
      .filter((command) => !isNewerThanStock(command))
      .map((command) => command.fullName),
  )('%s', (name) => {
    const [own, stockFacts] = [{ ...ours.get(name) }, { ...theirs.get(name) }];
    for (const property of REDIS_7_2[name] ?? []) {
      expect(own[property], `${name} ${property} needs no exception`).not.toEqual(stockFacts[property]);
      delete own[property];
      delete stockFacts[property];
    }
    expect(own).toEqual(stockFacts);
  });
});
