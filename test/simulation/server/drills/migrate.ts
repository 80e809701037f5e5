/** MIGRATE between servers without slots: its options, and targets that refuse, are slow, or are older. */
import { PORT, type Server } from '../server.ts';
import { type Bench, type Drill, OWN_IP } from './bench.ts';
import { Sample } from './sample.ts';
import { bulk, type Wire } from './wire.ts';

const TARGET_PORT = 7000;
const OK = '+OK\r\n';

async function useOptions(bench: Bench, source: Server, target: Server): Promise<void> {
  const sample = new Sample(bench, 'a', 'b', 'c');
  const keys = sample.keys.join(' ');
  const migrate = (rest: string): string => `MIGRATE ${target.ip} ${PORT} ${rest}`;
  bench.begin('COPY, REPLACE and KEYS');
  await sample.write(source);
  await bench.expect(source, [migrate(`"" 0 5000 COPY KEYS missing ${keys}`), 'OK']);
  for (const server of [source, target]) await sample.isAt(server);
  await bench.expect(
    source,
    ['SET new 1', 'OK'],
    [migrate(`"" 0 5000 KEYS ${keys} new`), /^ERR Target instance replied with error: BUSYKEY/],
    ['EXISTS new', 0],
    ['DBSIZE', sample.keys.length],
    [migrate(`"" 0 0 REPLACE KEYS ${keys}`), 'OK'],
    ['DBSIZE', 0],
    [migrate(`"" 0 5000 KEYS ${keys}`), 'NOKEY'],
    [migrate('"" 0 5000 KEYS'), 'NOKEY'],
  );
  await sample.isAt(target);
  await bench.shows(source, 'stats', { migrate_cached_sockets: 1 });
  await bench.shows(source, 'commandstats', { cmdstat_migrate: /^calls=5,.*failed_calls=1/ });

  bench.begin('databases, users and transactions');
  await bench.expect(target, ['ACL SETUSER mover on >keys ~* +@all', 'OK'], ['CLIENT KILL TYPE normal', /^[1-9]/]);
  await bench.expect(
    source,
    ['MSET a 1 b 2 c 3', 'OK'],
    [migrate('a 1 5000'), 'OK'],
    [migrate('b 99 5000'), /^ERR Target instance replied with error: ERR DB index/],
    [migrate('b 0 5000 AUTH2 mover wrong'), /^ERR Target instance replied with error: WRONGPASS/],
    [migrate('b 0 5000 AUTH keys'), /^ERR Target instance replied with error: ERR AUTH/],
    [migrate('b 0 5000 KEYS c'), /^ERR When using MIGRATE KEYS option/],
    ...['AUTH', 'AUTH2 mover', 'MOVE'].map((rest) => [migrate(`b 0 5000 ${rest}`), 'ERR syntax error'] as const),
    ...['x 5000', '0 x'].map((rest) => [migrate(`b ${rest}`), /^ERR value is not an integer/] as const),
    [`MIGRATE ${OWN_IP} 1 b 0 5000`, 'IOERR error or timeout connecting to the client'],
    [
      ['EVAL', `return redis.call('MIGRATE', '${target.ip}', ${PORT}, 'b', 0, 5000)`, '1', 'b'],
      /not allowed from script/,
    ],
    ['CLIENT ONCE session 1', 'OK'],
    [migrate('b 0 5000'), /not allowed with CLIENT ONCE/],
    ['FLUSHALL', 'OK'],
    ['MSET b 2 c 3', 'OK'],
    ['MULTI', 'OK'],
    [migrate('b 0 5000 AUTH2 mover keys'), 'QUEUED'],
    ['PING', 'QUEUED'],
    [migrate('c 0 5000'), 'QUEUED'],
    ['EXEC', "[ 'OK', 'PONG', 'OK' ]"],
    ['DBSIZE', 0],
  );
  await bench.shows(source, 'commandstats', { cmdstat_migrate: /^calls=20,/ });
  await bench.expect(target, ['MGET a b c', "[ null, '2', '3' ]"], ['SELECT 1', 'OK'], ['GET a', 1]);
}

async function meetScriptedTarget(bench: Bench, source: Server): Promise<void> {
  const accept = bench.listen(TARGET_PORT);
  const [client, other] = [bench.connect(source), bench.connect(source)];
  let target: Wire | undefined;
  /** Sends MIGRATE, and plays the target until the keys are due. */
  const begin = async (rest: string, from = client): Promise<Wire> => {
    from.send(`MIGRATE ${OWN_IP} ${TARGET_PORT} ${rest}`);
    if (target?.hasEnded !== false) target = await accept();
    await target.gets("[ 'SELECT', '0' ]");
    target.write(OK);
    return target;
  };

  bench.begin('a write waits for a key in flight');
  await bench.expect(source, ['SET k 5 PX 900000', 'OK']);
  let link = await begin('k 0 5000');
  await link.gets(/^\[ 'RESTORE', 'k', '(899\d{3}|900000)', '[^']+' ]$/);
  await other.expect(['GET k', 5], ['INCR free', 1]);
  other.send('INCR k');
  const [transaction, script] = [bench.connect(source), bench.connect(source)];
  await transaction.expect(['MULTI', 'OK'], ['PERSIST k', 'QUEUED']);
  transaction.send('EXEC');
  script.send(['EVAL', "redis.call('INCR', 'calls') return redis.call('PERSIST', 'k')", '0']);
  for (const waiter of [other, transaction, script]) await waiter.staysSilent(20);
  await bench.expect(source, ['EXISTS calls', 0]);
  let fromMs = bench.nowMs;
  link.write(OK);
  await client.gets('OK');
  await other.gets(1);
  bench.took('the write', fromMs, 0, 40);
  await transaction.gets('[ 0 ]');
  await script.gets(0);
  await bench.expect(source, ['GETDEL calls', 1]);

  bench.begin('a client leaves');
  const leaver = bench.connect(source);
  await (await begin('free 0 5000', leaver)).gets(/^\[ 'RESTORE', 'free', '0'/);
  leaver.endpoint.close();
  await bench.pause(10);
  link.write(OK);
  await other.expect(['INCR free', 1]);

  bench.begin('a target without field expiry times');
  await bench.expect(source, ['HSET h a 1', 1], ['HEXPIRE h 5000 FIELDS 1 a', '[ 1 ]']);
  await (await begin('h 0 5000')).gets("[ 'INFO', 'server' ]");
  link.write(bulk('redis_version:7.0.15\r\n'));
  await client.gets(/^ERR The target cannot hold .* key 'h'. CONFIG SET dump-dialect redis-7 /);
  await bench.configure(source, { 'dump-dialect': 'redis-7' });
  await (await begin('h 0 5000')).gets(/^\[ 'RESTORE', 'h', '0', '\\x(04|10)/);
  link.write(OK);
  await client.gets('OK');
  await bench.shows(source, 'stats', { dialect_omissions: 1 });

  bench.begin('a key expires before it is sent');
  await bench.expect(source, ['SET brief 1 PX 100', 'OK']);
  client.send(`MIGRATE ${OWN_IP} ${TARGET_PORT} brief 0 5000`);
  await link.gets("[ 'SELECT', '0' ]");
  await bench.pause(bench.choice.one([110, 300]));
  link.write(OK);
  await client.gets('OK');
  await link.staysSilent(10);

  bench.begin('a cached connection has broken');
  client.send(`MIGRATE ${OWN_IP} ${TARGET_PORT} k 0 5000 COPY`);
  await link.gets("[ 'SELECT', '0' ]");
  link.endpoint.close();
  link = target = await accept();
  for (const command of [/'SELECT'/, /'RESTORE'/]) {
    await link.gets(command);
    link.write(OK);
  }
  await client.gets('OK');

  bench.begin('a new master');
  await (await begin('k 0 5000')).gets(/^\[ 'RESTORE'/);
  await bench.expect(source, [`REPLICAOF ${OWN_IP} 1`, 'OK']);
  await bench.eventually(source, 'DEL missing', /^READONLY/);
  if (bench.choice.chance(0.5)) {
    await bench.expect(source, ['REPLICAOF NO ONE', 'OK']);
    await bench.eventually(source, 'DEL missing', 0);
  }
  link.write(OK);
  await client.gets(/^READONLY .* has kept the keys/);
  await bench.expect(source, ['REPLICAOF NO ONE', 'OK'], ['GET k', 1]);
  await bench.eventually(source, 'DEL missing', 0);

  bench.begin('a silent target');
  for (const [timeout, ms] of [
    [80, 80],
    [0, 1000],
  ]) {
    link = await begin(`k 0 ${timeout}`);
    await link.gets(/^\[ 'RESTORE'/);
    fromMs = bench.nowMs;
    await client.gets('IOERR error or timeout reading to target instance');
    bench.took('the timeout', fromMs, ms - 10, 2 * ms);
    await link.ends();
  }
  await other.expect(['INCR k', 2]);

  bench.begin('an idle connection');
  await (await begin('k 0 5000 COPY')).gets(/^\[ 'RESTORE'/);
  target!.write(OK);
  await client.gets('OK');
  await target!.staysSilent(9900);
  await target!.ends();
  await bench.shows(source, 'stats', { migrate_cached_sockets: 0 });

  bench.begin('a shutdown waits for a key in flight');
  link = await begin('k 0 5000');
  await link.gets(/^\[ 'RESTORE'/);
  source.downMs = Number.MAX_SAFE_INTEGER;
  source.stop();
  await link.staysSilent(50);
  fromMs = bench.nowMs;
  link.write(OK);
  await bench.until('the exit', () => (source.life.ending === null ? 'it runs' : null));
  bench.took('the shutdown', fromMs, 0, 500);
}

export const MIGRATE_DRILLS = {
  MIGRATE: {
    servers: () => Array(2).fill({ workers: '1' }),
    async script(bench, source, target) {
      await bench.start(source, target);
      await useOptions(bench, source, target);
      bench.kill(target);
      await meetScriptedTarget(bench, source);
    },
  },
} satisfies Record<string, Drill>;
