/** A plain model of what each member of an idle group tells its clients about the group. */
import { PORT, type Server } from '../../server.ts';
import { matches, textOf } from '../lab/lab.ts';
import { type Group, RAFT_PORT } from './group.ts';

const SLOTS = 16_384;

/** `leaders` has the leader of each region, and the regions have equal sizes. `down` is a follower that is killed. */
export async function expectReports(group: Group, leaders: readonly Server[], down?: Server): Promise<void> {
  for (const server of group.members.filter((member) => member !== down))
    await group.bench.until(`the reports of ${server.name}`, () => findWrongReport(group, server, leaders, down));
}

async function findWrongReport(
  { bench, members }: Group,
  server: Server,
  leaders: readonly Server[],
  down?: Server,
): Promise<string | null> {
  const client = bench.at(server);
  const info = await client.info('raft');
  const nodes = Object.entries(info).flatMap(([field, text]) => {
    const member = members.find(({ ip }) => text?.startsWith(`host=${ip},`));
    if (member === undefined) return [];
    const id = Number(field.slice('raft_member'.length));
    const region = leaders.indexOf(member);
    const slots = [(region * SLOTS) / leaders.length, ((leaders.lastIndexOf(member) + 1) * SLOTS) / leaders.length - 1];
    const name = `${id.toString(16).padStart(8, '0')}${info['raft_group_id']}`;
    return { member, id, name, ip: member.ip, isUp: member !== down, slots: region < 0 ? null : slots };
  });
  if (nodes.length !== members.length) return `INFO raft lists ${nodes.length} members`;
  type Node = (typeof nodes)[number];
  const nodeOf = (member: Server): Node => nodes.find((node) => node.member === member)!;
  const [own, first] = [nodeOf(server), nodeOf(leaders[0])];
  const ownFirst = [own, ...nodes.filter((node) => node !== own)];
  const followers = nodes.filter(({ slots, isUp }) => slots === null && isUp);
  const terms = leaders.map((_, region) => Number(/,term=(\d+)/.exec(info[`raft_region${region}`] ?? '')?.[1]));
  const epoch = terms.reduce((sum, term) => sum + term);
  const { raft_commit_index: index } = info;

  const masters = ownFirst.filter(({ slots }) => slots !== null);
  const shardOf = (master: Node): Node[] => [master, ...ownFirst.filter(({ slots }) => master === first && !slots)];
  const lineOf = (node: Node): string => {
    const flags = `${node === own ? 'myself,' : ''}${node.slots ? 'master' : 'slave'}${node.isUp ? '' : ',fail'}`;
    const link = `${node.isUp ? 'connected' : 'disconnected'}${node.slots ? ` ${node.slots.join('-')}` : ''}`;
    return `${node.name} ${node.ip}:${PORT}@${RAFT_PORT} ${flags} ${node.slots ? '-' : first.name} 0 0 ${epoch} ${link}\n`;
  };
  const addressOf = ({ ip, name }: Node): string => `[${ip} ${PORT} ${name} []]`;
  const fieldsOf = ({ name, ip, slots, isUp }: Node): string =>
    `[id ${name} port ${PORT} ip ${ip} endpoint ${ip} role ${slots ? 'master' : 'replica'} replication-offset … health ${isUp ? 'online' : 'fail'}]`;
  const watched = ({ ip, name, isUp }: Node, role: string): string =>
    `ip ${ip} port ${PORT} runid ${name} flags ${isUp ? role : `s_down,${role},disconnected`}`;
  const list = <T>(items: readonly T[], show: (item: T) => string): string => `[${items.map(show).join(' ')}]`;
  const regionOf = (leader: Server, region: number): string =>
    `raft_region${region}:…role=${leader === server ? 'leader,state=leading' : 'follower,state=following'},term=${terms[region]},leader_id=${nodeOf(leader).id},voters=3,learners=0,…disk=ok,failed_index=0\r\n`;

  const expected: Record<string, string> = {
    'CLUSTER MYID': own.name,
    'CLUSTER NODES': ownFirst.map(lineOf).join(''),
    'CLUSTER SLOTS': list(
      masters.toSorted((a, b) => a.slots![0] - b.slots![0]),
      (master) =>
        `[${master.slots!.join(' ')} ${shardOf(master)
          .filter(({ isUp }) => isUp)
          .map(addressOf)
          .join(' ')}]`,
    ),
    'CLUSTER SHARDS': list(masters, (one) => `[slots [${one.slots!.join(' ')}] nodes ${list(shardOf(one), fieldsOf)}]`),
    'CLUSTER INFO': `cluster_state:ok\r\n…known_nodes:3\r\ncluster_size:${masters.length}\r\ncluster_current_epoch:${epoch}\r\n…`,
    'SENTINEL MASTER mymaster': `[name mymaster ${watched(first, 'master')} role-reported master config-epoch ${terms[0]} num-slaves 2 num-other-sentinels 2 quorum 2]`,
    'SENTINEL REPLICAS mymaster': list(
      nodes.filter((node) => node !== first),
      (node) =>
        `[name … ${watched(node, 'slave')} … master-link-status ok master-host ${first.ip} master-port ${PORT}]`,
    ),
    'SENTINEL SENTINELS mymaster': list(ownFirst.slice(1), (node) => `[name … ${watched(node, 'sentinel')}]`),
    ROLE: own.slots
      ? `[master ${index} ${list(followers, ({ ip }) => `[${ip} ${PORT} -1]`)}]`
      : `[slave ${first.ip} ${PORT} connected ${index}]`,
    'INFO replication': [
      '# Replication',
      ...(own.slots
        ? [
            'role:master',
            `connected_slaves:${followers.length}`,
            ...followers.map(({ ip }, i) => `slave${i}:ip=${ip},port=${PORT},state=online`),
          ]
        : [
            `role:slave\r\nmaster_host:${first.ip}\r\nmaster_port:${PORT}\r\nmaster_link_status:up`,
            `slave_repl_offset:${index}\r\nconnected_slaves:0`,
          ]),
      `master_repl_offset:${index}\r\n…`,
    ].join('\r\n'),
    'INFO raft': [
      `…raft_enabled:1\r\n…raft_node_id:${own.id}\r\nraft_node_version:…raft_term:${epoch}\r\nraft_leader_id:${first.id}\r\n`,
      'raft_voters:3\r\nraft_learners:0\r\n…raft_relayed_commands:…raft_repair_reason:\r\n',
      `…raft_regions:${leaders.length}\r\n`,
      ...leaders.map((leader, region) => regionOf(leader, region) + (leader === server ? `raft_lag${region}:…` : '')),
      ...nodes.map(
        ({ id, ip, isUp }) =>
          `raft_member${id}:host=${ip},port=${PORT},raft_port=${RAFT_PORT},voter=1,reachable=${+isUp}\r\n`,
      ),
    ].join(''),
  };
  for (const [command, pattern] of Object.entries(expected)) {
    const text = textOf(await client.call(command));
    if (!matches(text, pattern)) return `${command} gets\n  ${text}\ninstead of\n  ${pattern}`;
  }
  return null;
}
