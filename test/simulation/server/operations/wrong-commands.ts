/**
 * Administrative commands with wrong arguments, or in the wrong state. The server must refuse each of them. If one had
 * an effect, the log would show a broken link, an election or a migration that nothing explains.
 */
import { PORT, type Server } from '../server.ts';
import type { Cluster } from '../topologies/cluster.ts';
import { TAG_SLOTS } from '../topologies/cluster.ts';
import { type Operation, type Operator, OWN_KEY } from './operator.ts';

/** The commands that get each error. */
type Refusals = readonly (readonly [error: RegExp, ...commands: string[]])[];

const NO_NODE = '0'.repeat(40);

const EVERYWHERE: Refusals = [
  [/^ERR syntax/, 'BGSAVE LATER', 'SHUTDOWN SAVE NOSAVE', 'SHUTDOWN ABORT NOW', 'REPLCONF capa'],
  [/^ERR No shutdown in progress/, 'SHUTDOWN ABORT'],
  [/^ERR value is/, 'REPLCONF listening-port 65536', 'REPLCONF rdb-only 2'],
  [
    /^ERR (Unrecognized|Unsupported|REPLCONF)/,
    'REPLCONF x y',
    'REPLCONF rdb-filter-only keys',
    'REPLCONF ip-address a,b',
  ],
  [/^ERR CONFIG SET failed/, 'CONFIG SET durability-rule x', 'CONFIG SET shards 3', 'CONFIG SET save 1'],
];

const WITHOUT_SLOTS: Refusals = [
  [/^ERR Invalid master port/, 'REPLICAOF nowhere -1', 'REPLICAOF nowhere 65536', 'REPLICAOF NO TWO'],
  [/^ERR No failover in progress/, 'FAILOVER ABORT'],
  [/^ERR syntax/, 'FAILOVER TIMEOUT', 'FAILOVER TO nowhere', 'FAILOVER FORCE FORCE', 'FAILOVER TIMEOUT 1 TIMEOUT 1'],
  [/^ERR FAILOVER timeout must be greater than 0/, 'FAILOVER TIMEOUT 0'],
  [/^ERR value is not an integer/, 'FAILOVER TIMEOUT x', 'FAILOVER TO nowhere x', 'PSYNC ? x'],
  [/^ERR PSYNC FAILOVER/, `PSYNC ${NO_NODE} 1 FAILOVER`],
  [/^ERR/, 'CLUSTER GETSLOTMIGRATIONS', 'CLIENT TOKEN', 'SHUTDOWN FAILOVER'],
];

const AT_MASTER: Refusals = [
  [/^ERR FAILOVER (requires connected replicas|with force option)/, 'FAILOVER FORCE', 'FAILOVER FORCE TIMEOUT 10'],
  [/^ERR FAILOVER (requires connected replicas|target HOST and PORT is not)/, 'FAILOVER TO nowhere 1'],
  [/^ERR/, 'WAIT x 0', 'WAIT 0 -1', 'WAITAOF 2 0 0', 'WAITAOF 0 -1 0'],
];

const AT_REPLICA: Refusals = [
  [/^ERR FAILOVER is not valid when server is a replica/, 'FAILOVER'],
  [/^ERR WAIT(AOF)? cannot be used with replica/, 'WAIT 0 0', 'WAITAOF 0 0 0'],
  [/^READONLY/, `SET ${OWN_KEY} x`],
];

const IN_GROUP: Refusals = [
  [/^ERR/, 'REPLICAOF NO ONE', 'FAILOVER', 'CONFIG SET raft-regions 0', 'CLUSTER RAFT-JOIN x'],
  [/^ERR CLUSTER FAILOVER has no options/, 'CLUSTER FAILOVER FORCE'],
  [/^ERR Unknown node/, 'CLUSTER FORGET 0', `CLUSTER FORGET ${NO_NODE}`],
  [/^ERR syntax/, ...['STANDARD', 'SOON', 'STALE', 'LOG 1'].map((mode) => `CLIENT CONSISTENCY ${mode}`)],
  [/^ERR (value is|invalid token)/, ...['STALE -1', 'STALE x', 'AFTER x'].map((mode) => `CLIENT CONSISTENCY ${mode}`)],
  [/^ERR No such master/, 'SENTINEL MASTER other', 'SENTINEL REPLICAS other'],
];

function inCluster({ run }: Operator, server: Server): Refusals {
  const cluster = run.topology as Cluster;
  const [slot] = TAG_SLOTS;
  const owner = cluster.ownerOf(slot);
  const isMaster = cluster.copies().some(([master]) => master === server);
  const [own, source] = [server, owner].map((one) => cluster.idOf(one));
  const migrate = (ranges: string, node = own): string => `CLUSTER MIGRATESLOTS SLOTSRANGE ${ranges} NODE ${node}`;
  const step = (name: string, rest = ''): string => `CLUSTER IMPORTSLOTS ${name} ${NO_NODE} ${rest}`.trim();
  const ofRole = !isMaster
    ? /only be used on primary/
    : server === owner
      ? /can not be this node/
      : /not served by this/;
  return [
    [/^ERR Invalid or out of range slot/, migrate('-1 5'), migrate('0 16384')],
    [/^ERR (Start slot|No slot ranges|No end slot)/, migrate('6 5'), migrate('x'), 'CLUSTER MIGRATESLOTS SLOTSRANGE 1'],
    [/^ERR Slot ranges? .*overlap/, migrate('1 5 5 6'), `${migrate('1 5')} SLOTSRANGE 5 6 NODE ${own}`],
    [/^ERR syntax/, 'CLUSTER MIGRATESLOTS SLOTS 1 1', 'CLUSTER MIGRATESLOTS SLOTSRANGE 1 1 NODE', step('take', '1')],
    [/^ERR Invalid node name/, migrate('1 1', 'x')],
    [ofRole, migrate(`${slot} ${slot}`)],
    [isMaster ? /span multiple shards/ : ofRole, migrate('0 16383')],
    [server === owner ? /Unknown node name/ : ofRole, migrate(`${slot} ${slot}`, NO_NODE)],
    [/^ERR No migrations ongoing/, 'CLUSTER CANCELSLOTMIGRATIONS'],
    [/^ERR No such import/, step('sync'), step('end'), step('data', 'x'), step('take', '1 1')],
    [/^ERR Another node has the address/, step('begin', `${source} ${NO_NODE} 1 1`)],
    [/^ERR Source node is target/, step('outcome', `${own} ${own} 1 1`)],
    [isMaster ? /does not know the source/ : ofRole, step('begin', `${NO_NODE} ${own} 1 1`)],
    [/^ERR/, 'REPLICAOF NO ONE', 'FAILOVER', `PSYNC ${NO_NODE} 1 FAILOVER`],
  ];
}

function refusalsOf(operator: Operator, server: Server): Refusals {
  const { topology } = operator.run.plan;
  if (topology === 'raft') return IN_GROUP;
  if (topology === 'cluster') return inCluster(operator, server);
  if (server.settings['replicaof']) return [...WITHOUT_SLOTS, ...AT_REPLICA];
  // MIGRATE does not connect if it has no key to send.
  const migrate = (rest: string): string => `MIGRATE ${server.ip} ${PORT} ${OWN_KEY}:missing ${rest}`;
  return [
    ...WITHOUT_SLOTS,
    ...AT_MASTER,
    [/^NOKEY$/, migrate('0 10 COPY REPLACE AUTH a'), migrate('0 0 AUTH2 a b')],
    [/^ERR/, ...['x 10', '0 x', '0 10 AUTH', '0 10 AUTH2 a', '0 10 KEYS a', '0 10 MOVE'].map(migrate)],
  ];
}

export const WRONG_COMMANDS: Operation = {
  run(operator, server) {
    const refusals = [...EVERYWHERE, ...refusalsOf(operator, server)];
    return operator.expect(
      server,
      ...refusals.flatMap(([error, ...commands]) => commands.map((command) => [command, error] as const)),
    );
  },
};
