/** Synchronizations, planned failovers, and what a master and its replicas report about each other. */
import type { Run } from '../run.ts';
import { PORT, type Server } from '../server.ts';
import type { Replicas } from '../topologies/replicas.ts';
import type { Info, Operation, Operator } from './operator.ts';

const WITH_REPLICAS = ['replicas', 'cluster'] as const;
/** Less than `shutdown-timeout`, and long enough for a few commands of the operator. */
const SUSPENDED_MS = 400;
/** Adds to the replication stream without changing data, so that a suspended replica falls behind. */
const ADVANCE = ['PUBLISH operator ping', /^\d+$/] as const;

/** Returns each replica with the server that it follows. */
export async function linksOf(run: Run): Promise<{ replica: Server; source: Server }[]> {
  const infos = await Promise.all(run.servers.map((server) => run.info(server, 'replication')));
  return run.servers.flatMap((replica, i) => {
    const source = run.servers.find(({ ip }) => ip === infos[i]['master_host']);
    return source === undefined ? [] : { replica, source };
  });
}

async function replicasOf(run: Run, master: Server): Promise<Server[]> {
  return (await linksOf(run)).filter(({ source }) => source === master).map(({ replica }) => replica);
}

/** Waits until a server lists these replicas as online, and they have acknowledged all that it has now. */
async function untilAcknowledged(operator: Operator, source: Server, replicas: readonly Server[]): Promise<void> {
  const offset = Number((await operator.run.info(source, 'replication'))['master_repl_offset']);
  const lists = (info: Info, { ip }: Server): boolean =>
    replicas.some((_, i) => {
      const match = /^ip=(.*),port=(\d+),state=online,offset=(\d+),lag=[01]\b/.exec(info[`slave${i}`] ?? '');
      return match?.[1] === ip && Number(match[2]) === PORT && Number(match[3]) >= offset;
    });
  const listsAll = (info: Info): boolean =>
    info['connected_slaves'] === String(replicas.length) && replicas.every((replica) => lists(info, replica));
  await operator.untilInfo(source, 'replication', 'the acknowledgements', listsAll);
}

/** Closes a replica's link, and waits until its source has counted a synchronization of the expected kind. */
function resynchronize(counter: 'sync_full' | 'sync_partial_ok'): Operation['run'] {
  return async (operator, _, choice) => {
    const { run } = operator;
    const links = await linksOf(run);
    if (links.length === 0) return false;
    const { replica, source } = choice.one(links);
    const before = Number((await run.info(source, 'stats'))[counter]);
    if (counter === 'sync_full') await operator.expect(replica, ['DEBUG CHANGE-REPL-ID', /^OK$/]);
    await operator.expect(replica, ['CLIENT KILL TYPE master', /^[01]$/]);
    return operator.untilInfo(source, 'stats', counter, (info) => Number(info[counter]) > before);
  };
}

const untilFailoverEnds = (operator: Operator, master: Server): Promise<Info> =>
  operator.untilInfo(master, 'replication', 'its end', (info) => info['master_failover_state'] === 'no-failover');

export const REPLICATION_OPERATIONS = {
  'a partial sync': { topologies: WITH_REPLICAS, causes: ['a broken link'], run: resynchronize('sync_partial_ok') },
  'a full sync': {
    topologies: WITH_REPLICAS,
    causes: ['a broken link', 'a full sync', 'a stopped rewrite'],
    run: resynchronize('sync_full'),
  },
  'another source for a replica': {
    topologies: ['replicas'],
    // A replica that is ahead of its new source needs a full sync.
    causes: ['a broken link', 'a full sync', 'a stopped rewrite'],
    run: ({ run }, _, choice) => run.topology.reshape!(choice),
  },
  FAILOVER: {
    topologies: ['replicas'],
    causes: ['a broken link'],
    async run(operator, _, choice) {
      const { run } = operator;
      const master = run.topology.leader(choice);
      const replicas = await replicasOf(run, master);
      const named = choice.one(replicas);
      const to = ` TO ${named.ip} ${PORT}`;
      const options = choice.one(['', to, `${to} TIMEOUT 30000`, `${to} FORCE TIMEOUT 30000`]);
      await operator.untilInfo(
        master,
        'replication',
        'the replicas',
        (info) => !/,state=(?!online)/.test(JSON.stringify(info)),
      );
      await operator.expect(master, [`FAILOVER${options}`, /^OK$/]);
      const { master_host: host } = await untilFailoverEnds(operator, master);
      const successor = (options === '' ? replicas : [named]).find(({ ip }) => ip === host);
      operator.require(successor !== undefined, `${master.name} follows ${host}`);
      await operator.expect(successor!, ['ROLE', /^\[ 'master'/]);
      await (run.topology as Replicas).promote(successor!);
    },
  },
  'a FAILOVER that is given up': {
    topologies: ['replicas'],
    causes: [],
    async run(operator, _, choice) {
      const master = operator.run.topology.leader(choice);
      operator.suspend(await replicasOf(operator.run, master), SUSPENDED_MS);
      if (choice.chance(0.5)) await operator.expect(master, ADVANCE, ['FAILOVER TIMEOUT 30', /^OK$/]);
      else
        await operator.expect(
          master,
          ADVANCE,
          ['FAILOVER', /^OK$/],
          ['INFO replication', /master_failover_state:waiting-for-sync/],
          ['FAILOVER', /already in progress/],
          ['REPLICAOF NO ONE', /not allowed while failing over/],
          ['PSYNC ? -1', /while failing over/],
          ['FAILOVER ABORT', /^OK$/],
        );
      const { role } = await untilFailoverEnds(operator, master);
      operator.require(role === 'master', `${master.name} has become a ${role}`);
    },
  },
  'SHUTDOWN ABORT': {
    topologies: ['replicas'],
    causes: ['a shutdown'],
    async run(operator, _, choice) {
      const master = operator.run.topology.leader(choice);
      const replicas = await replicasOf(operator.run, master);
      await untilAcknowledged(operator, master, replicas);
      operator.suspend(replicas, SUSPENDED_MS);
      await operator.expect(master, ADVANCE);
      const shutdown = operator.expect(master, ['SHUTDOWN', /Errors trying to SHUTDOWN/]);
      await operator.untilInfo(master, 'server', 'the wait', (info) => 'shutdown_in_milliseconds' in info);
      await operator.expect(master, ['SHUTDOWN ABORT', /^OK$/]);
      await shutdown;
      await operator.untilInfo(master, 'server', 'its end', (info) => !('shutdown_in_milliseconds' in info));
    },
  },
  'a look at the replicas': {
    topologies: WITH_REPLICAS,
    async run(operator, _, choice) {
      const { run } = operator;
      const links = await linksOf(run);
      if (links.length === 0) return false;
      const { replica, source } = choice.one(links);
      await untilAcknowledged(operator, source, await replicasOf(run, source));
      const { master_replid: id, role } = await run.info(source, 'replication');
      if (role === 'master')
        await operator.expect(source, ['ROLE', RegExp(`^\\[ 'master', \\d+.*'${replica.ip}', '${PORT}', '\\d+'`)]);
      return operator.expect(
        replica,
        ['ROLE', RegExp(`^\\[ 'slave', '${source.ip}', ${PORT}, 'connected', \\d+`)],
        [
          'INFO replication',
          RegExp(`master_link_status:up\\s.*master_sync_in_progress:0\\s.*master_replid:${id}`, 's'),
        ],
      );
    },
  },
} satisfies Record<string, Operation>;
