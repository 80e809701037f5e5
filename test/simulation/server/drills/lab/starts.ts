/** Drills in which a server starts on the files of Redis, on damaged files, or with other settings. */
import { createHash } from 'node:crypto';
import { RDB_OPCODE, RDB_TYPE } from '../../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { commandsOf, type Drill, type Lab, setRules, textOf } from './lab.ts';
import { LIBRARY } from './saves.ts';

const AOF = '/data/appendonlydir/appendonly.aof';

/** Returns commands as the records of an AOF. */
function recordsOf(text: string): string {
  const recordOf = (words: readonly string[]): string =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
  return commandsOf(text.replaceAll('\n', ';')).map(recordOf).join('');
}

/** Writes the directory of a Redis server, whose AOF has these increments. */
function writeRedisAof(lab: Lab, ...increments: string[]): void {
  lab.disk.remove('/data');
  const lines = increments.map((_, i) => `file appendonly.aof.${i + 1}.incr.aof seq ${i + 1} type i\n`);
  lab.write(`${AOF}.manifest`, lines.join(''));
  for (const [i, records] of increments.entries()) lab.write(`${AOF}.${i + 1}.incr.aof`, records);
}

/** Damages one file at a time. The server must either refuse to start and name the file, or have all data. */
async function damageFiles(lab: Lab, paths: string[], damage: (bytes: Buffer) => Buffer | null): Promise<void> {
  const data = lab.readData();
  await lab.shutDown();
  const files = lab.paths().map((path) => [path, lab.read(path)] as const);
  for (const path of paths) {
    const damaged = damage(lab.read(path));
    if (damaged === null) lab.disk.remove(path);
    else lab.write(path, damaged);
    const reason = await lab.tryStart();
    const what = `${path} is ${damaged === null ? 'missing' : 'damaged'}`;
    lab.run.history.note('operator', what);
    if (reason === null) lab.expectData(data);
    else lab.require(reason.includes(path.split('/', 3).join('/')), `${what}: ${reason}`);
    lab.kill();
    lab.disk.remove('/data');
    for (const [one, bytes] of files) lab.write(one, bytes);
  }
}

export const START_DRILLS: Record<string, Drill> = {
  async 'the records of Redis'(lab) {
    const script = "for _, m in ipairs(redis.call('SMEMBERS', KEYS[1])) do redis.call('RPUSH', KEYS[2], m) end";
    const records = recordsOf(`
      SET old 1 PXAT 1; PERSIST old; SET gone 1 PXAT 1; SET brief 1 EX 999
      SELECT 1; SADD s pear fig apple; SCRIPT LOAD "${script}"
      EVALSHA ${createHash('sha1').update(script).digest('hex')} 2 s sorted
      EVAL "return redis.error_reply('ERR its own')" 0; EVAL "redis.call('LPOP', 's')" 0
      EVAL "redis.log(redis.LOG_WARNING, 'replayed') redis.call('SET', 'can', tostring(redis.acl_check_cmd('PING')))" 0
      RENAME missing b; EXEC; MULTI; INCR n; EXEC; PING; CLIENT ID; GRAPH.QUERY g x; GRAPH.QUERY g y`);
    writeRedisAof(lab, records, `#TS:1\r\n${recordsOf('INCR n; MULTI; INCR n')}*2\r\n$3\r\nDE`);
    await lab.start({ appendonly: 'yes', 'skip-unknown-types': 'yes' });
    await lab.play(`
      LOG → * Importing Redis data from ${AOF}.manifest
      LOG → # replayed
      LOG → # …the record at byte ${records.indexOf('*3\r\n$6\r\nRENAME')} failed: RENAME: ERR no such key
      LOG → # …failed: EXEC: ERR EXEC without MULTI
      LOG → # …failed: EVAL: ERR its own
      LOG → # …failed: EVAL: WRONGTYPE…
      LOG → # …records that failed, as they would in Redis: 4
      LOG → # …which do not change keys: client|id
      LOG → # Left out: key "g" in database 1, of an unknown type that GRAPH.QUERY writes
      LOG → # …2.incr.aof: the last 46 bytes…are a torn write…
      LOG → * Redis data imported: … keys…
      MGET old gone n; TTL brief → [1 nil 1]; 99…
      SELECT 1; LRANGE sorted 0 -1; MGET n can → OK; [apple fig pear]; [1 true]`);
    lab.require(lab.read(`${AOF}.1.incr.aof`).toString() === records, 'a file of Redis has changed');
    lab.require(lab.read(`${AOF}.manifest`).toString().split('\n').length > 3, 'Redis could start on its old data');
    await lab.play('CONFIG SET appendfsync always; SET own 1');
    await lab.expectDurable();
    lab.kill();
    lab.write(`${AOF}.2.incr.aof`, recordsOf('SET redis 1'));
    lab.write(`${AOF}.1.incr.aof`, '');
    await lab.expectRefusal('have changed since Skein imported them');
    await lab.start({ 'changed-redis-files': 'load' });
    await lab.play(`KEYS * → [redis]\nLOG → # Skein's previous data set was moved to …`);
  },

  async 'files of Redis that cannot be imported'(lab) {
    const torn = `${recordsOf('SET a 1')}*2\r\n$3`;
    const refusals: [reason: string, increments: string[], settings?: Record<string, string>][] = [
      ['it is not the last file', [torn, '']],
      ['aof-load-truncated is no', [torn], { 'aof-load-truncated': 'no' }],
      ['at byte 27', [`${recordsOf('SET a 1')}nonsense\r\n${recordsOf('SET b 1')}`]],
      ["Unknown command 'GRAPH.QUERY'…skip-unknown-types", [recordsOf('GRAPH.QUERY g x')]],
      ["Unknown command 'NOVEL'", [recordsOf('NOVEL a')], { 'skip-unknown-types': 'yes' }],
      ['wrong number of arguments', [recordsOf('SET a')]],
      ['databases', [recordsOf('SELECT 16; SET a 1')]],
      ['syntax error…an AOF of commands', [recordsOf('SET a 1 NOVEL')]],
      ['out of range…Set databases', [recordsOf('SET a 1; MOVE a 16')]],
      ['not an integer…cannot repeat', [recordsOf(`SET a x; EVAL "redis.pcall('INCR', 'a')" 0`)]],
      ['cannot repeat', [recordsOf(`EVAL "error('x')" 0`)]],
      ['no such key…propagation-error', [recordsOf('RENAME a b')], { 'propagation-error-behavior': 'panic' }],
    ];
    for (const [reason, increments, settings] of refusals) {
      writeRedisAof(lab, ...increments);
      await lab.expectRefusal(reason, { appendonly: 'yes', shards: '1', workers: '1', ...settings });
    }
  },

  async 'damaged files'(lab, choice) {
    await lab.start({ appendonly: 'yes', 'aof-load-truncated': 'no', shards: '2' });
    await lab.fill('a');
    await lab.play('BGREWRITEAOF\nINFO ⇒ aof_rewrites:1');
    for (const prefix of 'bcd') await lab.fill(prefix);
    const paths = [/base/, /incr/, /incr/, /shard.*manifest/].map((pattern) => choice.one(lab.paths(pattern)));
    await damageFiles(lab, paths, (bytes) => {
      bytes[choice.between(0, bytes.length - 1)] ^= 1 << choice.between(0, 7);
      return choice.chance(0.15) ? null : bytes;
    });
  },

  async 'a damaged snapshot'(lab, choice) {
    await lab.start({ save: '9999 1' });
    await lab.fill('a');
    await damageFiles(lab, Array(3).fill('/data/dump.rdb'), (bytes) => {
      const at = choice.between(0, bytes.length - 1);
      bytes[at] ^= 1 << choice.between(0, 7);
      return choice.chance(0.3) ? bytes.subarray(0, at) : bytes;
    });
  },

  async 'a torn write'(lab, choice) {
    await lab.start({ appendonly: 'yes', appendfsync: 'no', shards: '2' });
    await lab.fill('a');
    const [data, sizes] = [lab.readData(), new Map(lab.paths(/incr/).map((path) => [path, lab.read(path).length]))];
    await lab.play(`MSET ${[...'abcdefgh'].map((key) => `${key} 1`).join(' ')}`);
    lab.kill();
    const [path, size] = choice.one([...sizes]);
    lab.write(path, lab.read(path).subarray(0, choice.between(size + 1, lab.read(path).length - 1)));
    await lab.expectRefusal('aof-load-truncated is no', { 'aof-load-truncated': 'no' });
    await lab.start();
    await lab.play(`
      LOG → # ${path}: truncated from … to ${size} bytes…are a torn write…
      LOG → # …depend on records that are missing in another shard…`);
    lab.expectData(data);
  },

  async 'other settings'(lab) {
    await lab.start({ appendonly: 'yes', save: '9999 1' });
    await lab.fill('a');
    await lab.play(`
      EVAL "redis.set_repl(redis.REPL_NONE) redis.call('SET', KEYS[1], 1)" 1 {a}omitted
      RENAME {a}omitted {a}renamed; SAVE`);
    lab.kill();
    await lab.expectRefusal('The number of shards is fixed', { shards: '8' });
    await lab.expectRefusal('Raise the setting databases', { databases: '2' });
    const backup = lab.read('/data/dump.rdb');
    lab.write('/data/dump.rdb', backup).ctimeMs = 1;
    await lab.start();
    await lab.play(`
      LOG → # /data/dump.rdb is newer than the AOF…
      LOG → # Skipped 1 failing records…RENAME…
      EXISTS {a}omitted {a}renamed s:a0 → 1`);
    await lab.shutDown();
    lab.takeLog('# …dump.rdb…');
    lab.require(lab.read('/data/dump.rdb').equals(backup), 'the shutdown has replaced a backup');
    await lab.start({ appendonly: 'no' });
    await lab.play('EXISTS {a}renamed → 1');
  },

  async 'a slow load'(lab, choice) {
    await lab.start({ appendonly: choice.one(['yes', 'no']), 'memory-rule': 's:* 1mb noeviction' });
    await lab.fill('a', 6);
    await lab.play(`FUNCTION LOAD ${LIBRARY}`);
    const [data, rule] = [lab.readData(), (await lab.info())['memory_rule_1']];
    await lab.shutDown('SHUTDOWN SAVE');
    lab.launch({ 'key-load-delay': '1000000' });
    await lab.play(`
      WAIT 500
      GET a; MULTI; SAVE; EXEC → -LOADING…; OK; -…; -EXECABORT…
      ${setRules('durability', 'a none')} → -LOADING…
      INFO → loading:1`);
    const { loading_loaded_bytes: loaded, loading_total_bytes: total } = await lab.info();
    lab.require(Number(total) > 0 && Number(loaded) <= Number(total), `it has loaded ${loaded} of ${total} bytes`);
    await lab.play(`
      CONFIG SET key-load-delay 0
      FCALL answer 0 ⇒ 42
      INFO → loading:0 memory_rule_1:${rule}`);
    lab.expectData(data);
    lab.require(textOf(await lab.call('DEBUG RELOAD')) === 'OK', 'DEBUG RELOAD fails');
    await lab.play(`INFO → memory_rule_1:${rule}`);
  },

  async 'a snapshot of another server'(lab) {
    const text = (word: string): number[] => [word.length, ...Buffer.from(word)];
    const write = (version: string, ...entries: number[][]): unknown =>
      lab.write(
        '/data/dump.rdb',
        Buffer.from([...Buffer.from(`REDIS${version}`), ...entries.flat(), RDB_OPCODE.eof, ...Buffer.alloc(8)]),
      );
    // The module AAAAAAAAA, and its data: an integer, a float, a double and a string.
    const module = [0x81, ...Buffer.alloc(8)];
    const parts = [2, 7, 3, ...Buffer.alloc(4), 4, ...Buffer.alloc(8), 5, ...text('index'), 0];
    const foreignKey = [RDB_TYPE.moduleValue, ...text('foreign'), ...module, ...parts];
    const foreignData = [RDB_OPCODE.moduleAux, ...module, 2, 2, ...parts];
    const usual = [
      [RDB_OPCODE.aux, ...text('novel'), ...text('field'), RDB_OPCODE.selectDb, 1, RDB_OPCODE.slotInfo, 1, 2, 3],
      [RDB_OPCODE.expireTime, 0, 0, 0, 0x70, RDB_TYPE.string, ...text('brief'), ...text('1')],
      [RDB_TYPE.string, ...text('lasting'), ...text('2'), RDB_TYPE.set, ...text('empty'), 0],
    ];
    write('0011', foreignKey);
    await lab.expectRefusal('AAAAAAAAA…skip-unknown-types');
    write('0011', foreignData);
    await lab.expectRefusal('data of modules…AAAAAAAAA');
    write('0020', foreignKey, foreignData, ...usual);
    await lab.expectRefusal('20', { 'rdb-version-check': 'strict', 'skip-unknown-types': 'yes' });
    await lab.start({ 'rdb-version-check': 'relaxed', 'skip-unknown-types': 'yes', shards: '2', workers: '2' });
    await lab.play(`
      LOG → # Left out: key "foreign" in database 0, of the unknown type AAAAAAAAA
      LOG → # …keys of unknown types skipped: 1
      LOG → # …skipped the data that these modules keep…AAAAAAAAA…
      LOG → # …is newer than this server knows…
      LOG → * …skipping empty key: …empty…
      LOG → # …empty keys skipped: 1
      DBSIZE; SELECT 1; DBSIZE; EXPIRETIME brief; TTL lasting → 0; OK; 2; ${0x70000000}; -1`);
  },
};
