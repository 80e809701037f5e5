/** Saves, rewrites, reloads and restarts. */
import { MAX_FILE_LINE_BYTES } from '../../../../src/storage/files/aof-lines.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { reload } from '../events.ts';
import { AT_RESTART } from '../oracles/log-lines.ts';
import type { Server } from '../server.ts';
import type { File } from '../world/disk.ts';
import { EPOCH_MS } from '../world/machine.ts';
import { type Info, type Operation, type Operator, OWN_KEY, textOf } from './operator.ts';
import { linksOf } from './replication.ts';

const SAVE_BEGINS = /^Background saving (started|scheduled)$/;
const WITHOUT_RAFT = ['single', 'replicas', 'cluster'] as const;
/** The operator starts such a server by hand. */
const STAYS_DOWN_MS = 10 ** 9;

const isIdle = (info: Info): boolean =>
  ['rdb_bgsave_in_progress', 'aof_rewrite_in_progress', 'aof_rewrite_scheduled'].every((name) => info[name] === '0');

const hasRuleNone = ({ life }: Server): boolean =>
  life.periods.some(({ settings }) => settings['durability-rule']?.includes('none'));

/** Returns true if the server may begin a snapshot without a command. */
const savesByItself = ({ settings }: Server): boolean =>
  settings['save'] === '1 1' || 'auto-aof-rewrite-min-size' in settings || 'raft-peers' in settings;

/** Runs `start`, and waits until INFO reports a successful save that has begun after it. */
async function expectSave(operator: Operator, server: Server, start: () => Promise<unknown>): Promise<boolean> {
  const { run } = operator;
  const before = await run.info(server, 'persistence');
  const beganSeconds = Math.floor((EPOCH_MS + run.scheduler.nowMs) / 1000);
  if ((await start()) === false) return false;
  const hasSaved = (info: Info): boolean =>
    Number(info['rdb_saves']) > Number(before['rdb_saves']) &&
    Number(info['rdb_last_save_time']) >= beganSeconds &&
    info['rdb_last_bgsave_status'] === 'ok' &&
    (savesByItself(server) || info['rdb_bgsave_in_progress'] === '0');
  const info = await operator.untilInfo(
    server,
    'persistence',
    'the save',
    (now) => hasSaved(now) || operator.hasMetFlush,
  );
  if (!hasSaved(info)) return operator.exempt('a flush');
  const last = Number(await run.call(server, 'LASTSAVE'));
  operator.require(last >= Number(info['rdb_last_save_time']), `LASTSAVE is ${last}`);
  return true;
}

/** Runs `start`, and waits until INFO reports another successful rewrite. */
async function expectRewrite(operator: Operator, server: Server, start: () => Promise<unknown>): Promise<void> {
  const before = await operator.run.info(server, 'persistence');
  await start();
  const hasRewritten = (info: Info): boolean =>
    Number(info['aof_rewrites']) > Number(before['aof_rewrites']) &&
    info['aof_last_bgrewrite_status'] === 'ok' &&
    (savesByItself(server) || isIdle(info));
  await operator.untilInfo(server, 'persistence', 'the rewrite', hasRewritten);
}

/** Shuts a server down in order, and resolves once it has exited. */
async function shutDown(operator: Operator, server: Server, command: string | null): Promise<void> {
  const { life } = server;
  server.downMs = STAYS_DOWN_MS;
  life.isStopping = true;
  if (command === null) server.stop();
  else await operator.expect(server, [command, /^nothing$/]);
  await operator.until('the exit', () => (life.ending === null ? `${server.name} still runs` : null));
}

/** Restarts a server with nothing but the files that `arrange` makes of its snapshot, and any number of shards. */
async function startFromSnapshot(
  operator: Operator,
  server: Server,
  choice: SeededChoice,
  arrange: (snapshot: Buffer) => Record<string, Buffer | string>,
): Promise<void> {
  const { disk } = server.machine;
  await shutDown(operator, server, 'SHUTDOWN SAVE');
  const files = arrange(Buffer.from((disk.get('/data/dump.rdb', 'open') as File).content.view()));
  disk.remove('/data');
  for (const [name, content] of Object.entries(files)) {
    disk.makeDirectory(`/data/${name}`.replace(/\/[^/]*$/, ''));
    disk.write(disk.createFile(`/data/${name}`), Buffer.from(content), 0);
  }
  disk.syncAll();
  server.settings = { ...server.settings, shards: choice.one(['1', '2', '4', '16']) };
  server.start();
  await operator.until('the start', () => (server.isServing ? null : `${server.name} does not serve`));
}

/** Records as Redis writes them. They leave OWN_KEY with the value `abc`. */
const REDIS_RECORDS = [
  ['SELECT', '0'],
  ['SET', OWN_KEY, 'a'],
  ['MULTI'],
  ['APPEND', OWN_KEY, 'b'],
  ['EXEC'],
  ['EVAL', "redis.call('APPEND', KEYS[1], ARGV[1])", '1', OWN_KEY, 'c'],
]
  .map((words) => `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`)
  .join('');

export const PERSISTENCE_OPERATIONS = {
  BGSAVE: {
    run: (operator, server) =>
      expectSave(operator, server, () => operator.expect(server, ['BGSAVE SCHEDULE', SAVE_BEGINS])),
  },
  SAVE: {
    run: (operator, server) =>
      expectSave(operator, server, () =>
        operator.until('SAVE', async () => {
          const reply = await operator.expect(server, ['SAVE', /^OK$|already in progress/]);
          return reply === 'OK' ? null : textOf(reply);
        }),
      ),
  },
  'a save during a rewrite': {
    async run(operator, server) {
      let hasSaved = false;
      await expectRewrite(operator, server, async () => {
        hasSaved = await expectSave(operator, server, () =>
          operator.expect(
            server,
            ['BGREWRITEAOF', /^Background|already in progress/],
            ['BGSAVE SCHEDULE', SAVE_BEGINS],
          ),
        );
      });
      return hasSaved;
    },
  },
  'a rewrite during a save': {
    run: (operator, server) =>
      expectRewrite(operator, server, () =>
        operator.expect(server, ['BGSAVE SCHEDULE', SAVE_BEGINS], ['BGREWRITEAOF', /^Background|already in progress/]),
      ),
  },
  'BGSAVE CANCEL': {
    async run(operator, server) {
      const cancel = ['BGSAVE CANCEL', /saving cancelled$|not in progress or scheduled$/] as const;
      const reply = await operator.expect(server, ['BGSAVE SCHEDULE', SAVE_BEGINS], cancel);
      if (!savesByItself(server)) await operator.untilInfo(server, 'persistence', 'the end of the save', isIdle);
      // A cancelled save is no failure, which would stop the writes.
      await operator.expect(server, ['INFO persistence', /rdb_last_bgsave_status:ok/]);
      return typeof reply === 'string';
    },
  },
  'a save point': {
    async run(operator, server) {
      const { save } = server.settings;
      const before = await operator.run.info(server, 'persistence');
      if (before['rdb_changes_since_last_save'] === '0') return false;
      await operator.configure(server, { save: '3600 1 1 1' });
      const hasSaved = (info: Info): boolean => Number(info['rdb_saves']) > Number(before['rdb_saves']);
      const info = await operator.untilInfo(
        server,
        'persistence',
        'the save',
        (now) => hasSaved(now) || operator.hasMetFlush,
      );
      await operator.configure(server, { save });
      return hasSaved(info) || operator.exempt('a flush');
    },
  },
  'an automatic rewrite': {
    topologies: WITHOUT_RAFT,
    async run(operator, server) {
      if (savesByItself(server)) return false;
      const info = await operator.untilInfo(server, 'persistence', 'the end of all snapshots', isIdle);
      const base = Number(info['aof_base_size']) + Number(server.settings['shards']) * MAX_FILE_LINE_BYTES;
      if (!(Number(info['aof_current_size']) > 1.1 * base)) return false;
      const limits = (bytes: string) => `CONFIG SET auto-aof-rewrite-min-size ${bytes} auto-aof-rewrite-percentage 5`;
      await operator.expect(server, [limits('1'), /^OK$/]);
      await operator.untilInfo(
        server,
        'persistence',
        'the rewrite',
        (now) => now['aof_rewrites'] !== info['aof_rewrites'],
      );
      return operator.expect(server, [limits('64mb'), /^OK$/]);
    },
  },
  'a durability rule and back': {
    topologies: WITHOUT_RAFT,
    async run(operator, server, choice) {
      const rule = server.settings['durability-rule'] ?? '';
      await operator.configure(server, {
        'durability-rule': choice.one(['plain:* none', 'db:0 none', 'cache:* none']),
      });
      await operator.run.loop.pause(choice.one([1, 30]));
      await operator.configure(server, { 'durability-rule': rule });
    },
  },
  'DEBUG RELOAD': {
    topologies: ['single'],
    causes: ['a stopped rewrite'],
    async run(operator, server) {
      const reply = await reload(operator.run, server);
      operator.require(reply === 'OK', `the reply is ${textOf(reply)}`);
    },
  },
  'a restart': {
    causes: AT_RESTART,
    async run(operator, server, choice) {
      const { appendonly, save } = server.settings;
      const keepsData = appendonly === 'yes' ? !hasRuleNone(server) : save !== '';
      const links = await linksOf(operator.run);
      const isCluster = operator.run.plan.topology === 'cluster';
      if (!keepsData) operator.allow('a restart without all data', 'a full sync');
      // The node warns of the keys in an old file whose slots have moved since.
      if (!keepsData && isCluster) operator.allow('a restart with old data', 'trouble');
      // A replica may take over meanwhile.
      if (isCluster && links.some(({ source }) => source === server)) operator.allow('a failover', 'a full sync');
      // Only a master waits for its replicas, and a new process has no backlog.
      if (links.some(({ source }) => source === server) && links.some(({ replica }) => replica === server))
        operator.allow('a restart in the middle of a chain', 'a full sync');
      const how = choice.one([null, 'SHUTDOWN', 'SHUTDOWN SAVE']);
      // A member cannot save while any region changes its leader, which several regions do at any time.
      await shutDown(operator, server, how !== null && Number(server.settings['raft-regions']) > 1 ? 'SHUTDOWN' : how);
      server.start();
    },
  },
  'a start from dump.rdb': {
    topologies: ['single'],
    causes: AT_RESTART,
    run: (operator, server, choice) =>
      startFromSnapshot(operator, server, choice, (snapshot) => ({ 'dump.rdb': snapshot })),
  },
  'a start from the AOF of Redis': {
    topologies: ['single'],
    causes: AT_RESTART,
    async run(operator, server, choice) {
      if (server.settings['appendonly'] !== 'yes') return false;
      const [base, increment] = ['appendonly.aof.1.base.rdb', 'appendonly.aof.1.incr.aof'];
      const inParts = (snapshot: Buffer) => ({
        'appendonlydir/appendonly.aof.manifest': `file ${base} seq 1 type b\nfile ${increment} seq 1 type i\n`,
        [`appendonlydir/${base}`]: snapshot,
        [`appendonlydir/${increment}`]: REDIS_RECORDS,
      });
      const inOne = (snapshot: Buffer) => ({ 'appendonly.aof': Buffer.concat([snapshot, Buffer.from(REDIS_RECORDS)]) });
      await startFromSnapshot(operator, server, choice, choice.chance(0.5) ? inParts : inOne);
      const value = await operator.run.call(server, 'GETDEL', OWN_KEY);
      if (value !== 'abc' && (operator.hasMetFlush || operator.hasMemoryLimit)) return operator.exempt('a deletion');
      return operator.require(value === 'abc', `the records have left ${textOf(value)}`);
    },
  },
} satisfies Record<string, Operation>;
