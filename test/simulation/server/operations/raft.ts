/** Transfers, splits, snapshots and changes of members, read modes, and what the members report about their group. */
import { AT_RESTART } from '../oracles/log-lines.ts';
import { PORT, type Server } from '../server.ts';
import { type Info, type Operation, type Operator, OWN_KEY, textOf } from './operator.ts';

const ONLY = ['raft'] as const;
/** After this time, the operator stops waiting for a split that may be held up. */
const SPLIT_MS = 2000;

/** Returns true if one member leads all regions, and the others forward commands to it. */
const hasOneLeader = ({ settings }: Server): boolean => settings['raft-regions'] === '1';

/** Waits until all members know the same leader, and resolves with it. */
async function untilAllKnowLeader(operator: Operator): Promise<Server> {
  const { run } = operator;
  let leader: Server | undefined;
  await operator.until('a leader', async () => {
    const infos = await Promise.all(run.servers.map((server) => run.info(server, 'raft')));
    const at = infos.findIndex((info) => info['raft_role'] === 'leader' && info['raft_state'] === 'leading');
    const follows = (info: Info, i: number): boolean =>
      info['raft_leader_id'] === infos[at]?.['raft_node_id'] &&
      info['raft_term'] === infos[at]['raft_term'] &&
      (i === at || `${info['raft_role']} ${info['raft_state']}` === 'follower following');
    leader = run.servers[at];
    return infos.every(follows) ? null : JSON.stringify(infos);
  });
  return leader!;
}

export const RAFT_OPERATIONS = {
  'a transfer of leadership': {
    topologies: ONLY,
    causes: ['an election'],
    async run(operator, server) {
      const { run } = operator;
      if ((await operator.expect(server, ['CLUSTER FAILOVER', /^OK$|leadership in time$/])) !== 'OK') {
        const id = (await run.info(server, 'raft'))['raft_node_id']!;
        operator.require(run.log.snapshotReceivers.has(id), `${server.name} has timed out without needing a snapshot`);
        return operator.exempt('a member that must receive a snapshot first');
      }
      if (!hasOneLeader(server)) return;
      const leader = await untilAllKnowLeader(operator);
      operator.require(leader === server, `${leader.name} leads instead of ${server.name}`);
    },
  },
  'a compaction of the log': {
    topologies: ONLY,
    async run(operator, server) {
      const { raft_applied_index: applied } = await operator.run.info(server, 'raft');
      await operator.untilInfo(server, 'persistence', 'its turn', (info) => info['aof_rewrite_in_progress'] === '0');
      await operator.expect(server, ['BGREWRITEAOF', /^Background/]);
      const covers = (info: Info): boolean => Number(info['raft_snapshot_index']) >= Number(applied);
      await operator.untilInfo(server, 'raft', `a snapshot of entry ${applied}`, covers);
    },
  },
  'a split of the regions': {
    topologies: ONLY,
    causes: ['an election'],
    async run(operator, server, choice) {
      const { run } = operator;
      const { shards, 'raft-regions': before } = server.settings;
      const regions = String(Math.min(2 * Number(before), Number(shards), 8));
      if (hasOneLeader(server) || regions === before) return false;
      await run.topology.reshape!(choice);
      // A split must not separate the series of a compaction rule.
      const endMs = run.scheduler.nowMs + SPLIT_MS;
      const mayWait = (): boolean => run.probe.commands.has('ts.createrule') && run.scheduler.nowMs > endMs;
      for (const member of run.servers)
        await operator.untilInfo(member, 'raft', 'the split', (info) => info['raft_regions'] === regions || mayWait());
      return !mayWait() || operator.exempt('a compaction rule');
    },
  },
  'a change of members': {
    topologies: ONLY,
    causes: AT_RESTART,
    async run(operator, server, choice) {
      const reply = await operator.run.topology.replace!(server, choice);
      operator.require(reply === 'OK', `CLUSTER FORGET gets ${textOf(reply)}`);
    },
  },
  'reads in each mode': {
    topologies: ONLY,
    async run(operator, server, choice) {
      const { run } = operator;
      const mayLoseKey = ({ settings }: Server): boolean =>
        'maxmemory' in settings || settings['durability-rule'] === 'db:0 none' || run.plan.features.includes('flushes');
      if (server.settings['raft-redirect'] !== 'proxy' || run.servers.some(mayLoseKey)) return false;
      for (const mode of ['LOG', 'INDEX', 'LEASE', 'STALE 0', 'AFTER']) {
        const value = String(choice.between(1, 10 ** 9));
        const token = await operator.expect(server, [`SET ${OWN_KEY} ${value}`, /^OK$/], ['CLIENT TOKEN', /./]);
        await operator.expect(
          choice.one(run.servers),
          [`CLIENT CONSISTENCY ${mode === 'AFTER' ? `AFTER ${token}` : mode}`, /^OK$/],
          [`GET ${OWN_KEY}`, RegExp(`^${value}$`)],
          ['CLIENT CONSISTENCY', RegExp(`'mode' => '${mode.split(' ')[0]}', 'node' => [1-9]`, 'i')],
          ['READWRITE', /^OK$/],
          ['CLIENT CONSISTENCY', RegExp(`'mode' => '${server.settings['raft-reads']}'`)],
        );
      }
      return operator.expect(server, [`DEL ${OWN_KEY}`, /^1$/]);
    },
  },
  'a look at the group': {
    topologies: ONLY,
    async run(operator, server) {
      const { run } = operator;
      if (!hasOneLeader(server)) return false;
      const leader = await untilAllKnowLeader(operator);
      const { raft_commit_index: committed } = await run.info(leader, 'raft');
      const isCurrent = (info: Info): boolean =>
        ['applied', 'stored', 'last'].every((name) => Number(info[`raft_${name}_index`]) >= Number(committed)) &&
        Object.values(info).filter((value) => value?.endsWith('voter=1,reachable=1')).length === run.servers.length &&
        info['raft_data_age_ms'] !== '-1' &&
        `${info['raft_disk']} ${info['raft_stale_disks']} ${info['raft_failed_index']}` === 'ok 0 0';
      await operator.untilInfo(server, 'raft', `entry ${committed}`, isCurrent);
      const others = run.servers.filter((other) => other !== leader);
      const all = (servers: readonly Server[]): string => servers.map(({ ip }) => `(?=.*'${ip}')`).join('');
      return operator.expect(
        server,
        [
          'ROLE',
          RegExp(
            server === leader ? `^${all(others)}\\[ 'master'` : `^\\[ 'slave', '${leader.ip}', ${PORT}, 'connected'`,
          ),
        ],
        ['INFO replication', RegExp(server === leader ? 'role:master' : `master_host:${leader.ip}\\s`)],
        ['SENTINEL GET-MASTER-ADDR-BY-NAME mymaster', RegExp(`^\\[ '${leader.ip}', '${PORT}' ]$`)],
        ['SENTINEL MASTERS', RegExp(`'ip' => '${leader.ip}'.*'flags' => 'master'.*'num-slaves' => '${others.length}'`)],
        ['SENTINEL REPLICAS mymaster', RegExp(`^(?!.*(s_down|'ip' => '${leader.ip}'))${all(others)}`)],
        ['SENTINEL SENTINELS mymaster', RegExp(`^(?!.*s_down)${all(run.servers.filter((other) => other !== server))}`)],
        ['CLUSTER NODES', RegExp(`${leader.ip}:${PORT}\\S* (myself,)?master .* 0-16383`)],
      );
    },
  },
} satisfies Record<string, Operation>;
