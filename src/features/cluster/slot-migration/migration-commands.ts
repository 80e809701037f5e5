/**
 * The CLUSTER subcommands for atomic slot migration. The handlers only parse the arguments; the acceptor executes the
 * requests (src/features/cluster/slot-migration).
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { CommandSpec, SessionHandler } from '../../../engine/api/command-spec.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { longAt } from '../../../engine/api/integer-arguments.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { FlagName } from '../../../engine/api/spec/spec.ts';
import { block, commandFamily, integer, optional, several, text } from '../../../engine/api/spec-parts.ts';
import type { Args } from '../../../resp/args.ts';
import { isSlot, SLOTS } from '../../../storage/keyspace/slot.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { MAX_EPOCH } from '../bus-requests.ts';
import { inCluster } from '../commands/cluster-topology.ts';
import type { MigrateSlotsRequest, MigrationPlan, MigrationRequest } from './migration-messages.ts';

/** Returns the request, or the error. */
type Parser = (args: Args, session: Session) => MigrationRequest | string;

const ID_LENGTH = 40;

/** Reads pairs of slots up to the first argument that is not a number. Returns the ranges, or an error. */
function parseRanges(args: Args, from: number): SlotRange[] | string {
  const ranges: SlotRange[] = [];
  for (let at = from; at < args.count && !Number.isNaN(longAt(args, at)); at += 2) {
    const first = longAt(args, at);
    if (!isSlot(first)) return ERR.BAD_SLOT;
    if (at + 1 === args.count) return 'ERR No end slot for final slot range';
    const last = longAt(args, at + 1);
    if (!isSlot(last)) return ERR.BAD_SLOT;
    if (first > last) return `ERR Start slot number ${first} is greater than end slot number ${last}.`;
    ranges.push([first, last]);
  }
  return ranges.length === 0 ? 'ERR No slot ranges specified' : (overlapError(ranges) ?? ranges);
}

function overlapError(ranges: readonly SlotRange[]): string | null {
  const used = new Uint8Array(SLOTS);
  for (const [first, last] of ranges) {
    if (used.subarray(first, last + 1).includes(1)) {
      const earlier = ranges.find((range) => range[0] <= last && first <= range[1])!;
      return `ERR Slot range ${first}-${last} overlaps with previous range ${earlier.join('-')}.`;
    }
    used.fill(1, first, last + 1);
  }
  return null;
}

const parseMigrate: Parser = (args) => {
  const orders: MigrateSlotsRequest[] = [];
  for (let at = 2; at < args.count; at += 2) {
    if (!args.equalsIgnoreCase(at, 'slotsrange')) return ERR.SYNTAX;
    const slots = parseRanges(args, at + 1);
    if (typeof slots === 'string') return slots;
    at += 1 + 2 * slots.length;
    if (at + 1 >= args.count || !args.equalsIgnoreCase(at, 'node')) return ERR.SYNTAX;
    const target = args.text(at + 1);
    if (target.length !== ID_LENGTH) return `ERR Invalid node name: ${target.slice(0, 128)}`;
    orders.push({ slots, target });
  }
  if (overlapError(orders.flatMap(({ slots }) => slots)) !== null) return 'ERR Slot ranges in migrations overlap';
  return { type: 'migrate', orders };
};

/** Parses the arguments name source target first last [first last …]. */
function parsePlan(args: Args): MigrationPlan | string {
  const slots = parseRanges(args, 6);
  if (typeof slots === 'string') return slots;
  if (args.count !== 6 + 2 * slots.length) return ERR.SYNTAX;
  return { name: args.text(3), source: args.text(4), target: args.text(5), slots };
}

const parseImport: Parser = (args, { id, record }) => {
  const type = args.text(2).toLowerCase();
  const name = args.text(3);
  if (!/^[0-9a-f]{40}$/.test(name)) return ERR.SYNTAX;
  if (type === 'begin' || type === 'outcome') {
    const plan = parsePlan(args);
    if (typeof plan === 'string') return plan;
    return type === 'begin' ? { type, plan, client: { id, record } } : { type, plan };
  }
  // Copy the bytes, because posting a view to another thread would clone the whole read buffer.
  if (type === 'data' && args.count === 5) {
    const bytes = newArray(Uint8Array, args.length(4));
    args.buf.copy(bytes, 0, args.starts[4], args.ends[4]);
    return { type, name, bytes };
  }
  if ((type === 'sync' || type === 'end') && args.count === 4) return { type, name };
  if (type !== 'take' || args.count !== 6) return ERR.SYNTAX;
  const [epoch, maxEpoch] = [longAt(args, 4), longAt(args, 5)];
  return epoch >= 0 && maxEpoch <= MAX_EPOCH ? { type, name, epoch, maxEpoch } : ERR.NOT_INTEGER;
};

function askAcceptor(parse: Parser): SessionHandler {
  return inCluster((session, args, reply) => {
    if (session.isExecuting) return reply.error('ERR This command is not allowed in a transaction or a script');
    const request =
      session.server.features.cluster === undefined ? 'ERR Slot migration needs cluster-enabled' : parse(args, session);
    if (typeof request === 'string') reply.error(request);
    else session.server.control.ask(session, { kind: 'slot-migration', request });
  });
}

const command = commandFamily('cluster');
const SINCE = 'skein 0.1.0';
const FLAGS: FlagName[] = ['admin', 'stale', 'no_async_loading'];
const RANGES = { ...several(block('range', integer('start-slot'), integer('end-slot'))), token: 'SLOTSRANGE' };

export const MIGRATION_COMMANDS: CommandSpec[] = [
  command('migrateslots', SINCE, -4, FLAGS, [], {
    summary: 'Starts atomic migrations of slots to other Skein nodes.',
    complexity: 'O(N) for N slots; the keys move in the background',
    arguments: [several(block('migration', RANGES, { ...text('node-id'), token: 'NODE' }))],
    databases: 'all',
    session: askAcceptor(parseMigrate),
  }),
  command('getslotmigrations', SINCE, 2, FLAGS, [], {
    summary: 'Lists the running and recent slot migrations of this node.',
    complexity: 'O(N) for N migrations',
    session: askAcceptor((_args, { resp }) => ({ type: 'list', resp })),
  }),
  command('cancelslotmigrations', SINCE, 2, FLAGS, [], {
    summary: 'Stops the migrations that move slots away from this node.',
    complexity: 'O(N) for N migrations',
    databases: 'all',
    session: askAcceptor(() => ({ type: 'cancel' })),
  }),
  command('importslots', SINCE, -4, FLAGS, [], {
    summary: 'Internal: sent by the source of a slot migration to the target.',
    complexity: 'O(N) in the length of the arguments',
    docFlags: ['syscmd'],
    arguments: [text('step'), text('name'), optional(several(text('argument')))],
    databases: 'all',
    session: askAcceptor(parseImport),
  }),
];
