/**
 * Parses the CLUSTER subcommands that the cluster thread executes into requests for that thread. The client is parked
 * until the reply arrives.
 */

import { msArgument } from '../../../commands/blocking/blocking.ts';
import type { SessionHandler } from '../../../engine/api/command-spec.ts';
import { ERR, wrongFormError } from '../../../engine/api/errors.ts';
import { longAt } from '../../../engine/api/integer-arguments.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { isSlot, SLOTS } from '../../../storage/keyspace/slot.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { BUS_PORT_OFFSET, type BusRequest, MAX_EPOCH } from '../bus-requests.ts';

/** Parses a subcommand. Returns the request for the cluster thread, an error message, or null after an error reply. */
export type BusRequestParser = (args: Args, session: Session, reply: ReplyWriter) => BusRequest | string | null;

const MAX_ARGUMENT_BYTES = 256;
const BAD_SETSLOT = 'ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP';

/** Returns a handler that runs `handler` in cluster mode, and `otherwise` when cluster mode is disabled. */
export function withBus(handler: SessionHandler, otherwise: SessionHandler): SessionHandler {
  return (session, args, reply) => (session.server.features.cluster ? handler : otherwise)(session, args, reply);
}

/**
 * Returns a handler that parses the request and sends it to the cluster thread. The handler requires cluster mode, and
 * fails when called from a script.
 */
export function busRequestHandler(parse: BusRequestParser): SessionHandler {
  return (session, args, reply) => {
    const { scripting, thread, features } = session.server;
    // A script cannot wait for another thread.
    if (scripting.store.runsOn(thread)) return reply.error('ERR The cluster cannot be changed from a script');
    const order = parse(args, session, reply);
    if (order === null) return;
    if (typeof order === 'string') return reply.error(order);
    if (order.name === 'kill-link') features.cluster!.status.countLinkKill(1);
    features.cluster!.ask(session, order);
  };
}

/** Returns an argument as a string, truncated to MAX_ARGUMENT_BYTES because it may be quoted in an error reply. */
function stringArgument({ buf, starts, ends }: Args, index: number): string {
  return buf.toString('latin1', starts[index], Math.min(ends[index], starts[index] + MAX_ARGUMENT_BYTES));
}

/** Returns the parser of a subcommand without arguments. It never fails. */
export function noArgumentParser(name: 'bumpepoch' | 'flushslots' | 'saveconfig'): BusRequestParser {
  return () => ({ name });
}

/** Returns the parser of a subcommand whose argument is a node ID. The cluster thread validates the ID. */
export function nodeIdParser(name: 'forget' | 'count-failure-reports'): BusRequestParser {
  return (args) => ({ name, node: stringArgument(args, 2) });
}

/** Returns the parser of a list of slots. `width` is 1 for single slots, and 2 for ranges. */
export function slotListParser(name: 'addslots' | 'delslots', width: 1 | 2): BusRequestParser {
  return (args) => {
    if (args.count % width !== 0) return `ERR wrong number of arguments for 'cluster|${name}range' command`;
    const slots: SlotRange[] = [];
    for (let i = 2; i < args.count; i += width) {
      const first = longAt(args, i);
      const last = longAt(args, i + width - 1);
      if (!isSlot(first) || !isSlot(last)) return ERR.BAD_SLOT;
      if (first > last) return `ERR start slot number ${first} is greater than end slot number ${last}`;
      // Stop collecting after SLOTS + 1 entries: that many must contain a duplicate, so the command fails anyway.
      if (slots.length <= SLOTS) slots.push([first, last]);
    }
    return { name, slots };
  };
}

export const parseReplicate: BusRequestParser = (args) => {
  if (args.count === 3) return { name: 'replicate', node: stringArgument(args, 2) };
  const isNoOne = args.count === 4 && args.equalsIgnoreCase(2, 'no') && args.equalsIgnoreCase(3, 'one');
  return isNoOne ? { name: 'detach' } : wrongFormError(args, 'CLUSTER');
};

export const parseSetSlot: BusRequestParser = (args, { server, nowMs }, reply) => {
  if (server.replication.follows) return 'ERR Please use SETSLOT only with masters.';
  const slot = longAt(args, 2);
  if (!isSlot(slot)) return ERR.BAD_SLOT;
  const action = stringArgument(args, 3).toLowerCase();
  let order: BusRequest;
  if (action === 'stable') order = { name: 'setslot-stable', slot };
  else if (args.count > 4 && (action === 'migrating' || action === 'importing' || action === 'node'))
    order = { name: `setslot-${action}`, slot, node: stringArgument(args, 4) };
  else return BAD_SETSLOT;
  for (let at = action === 'stable' ? 4 : 5; at < args.count; at += 2) {
    if (!args.equalsIgnoreCase(at, 'timeout')) return BAD_SETSLOT;
    if (at + 1 === args.count) return 'ERR Missing timeout value';
    order.ackTimeoutMs = msArgument(args, at + 1, nowMs, reply);
    if (Number.isNaN(order.ackTimeoutMs)) return null;
  }
  return order;
};

/** Parses CLUSTER MEET. The cluster thread checks the address. */
export const parseMeet: BusRequestParser = (args, { server }) => {
  if (args.count > 5) return wrongFormError(args, 'CLUSTER');
  const port = longAt(args, 3);
  if (Number.isNaN(port)) return `ERR Invalid base port specified: ${stringArgument(args, 3)}`;
  const busPort = args.count === 5 ? longAt(args, 4) : port + BUS_PORT_OFFSET;
  if (Number.isNaN(busPort)) return `ERR Invalid bus port specified: ${stringArgument(args, 4)}`;
  const ports = server.settings.flag('tls-cluster') ? { port: 0, tlsPort: port } : { port, tlsPort: 0 };
  return { name: 'meet', address: { ip: stringArgument(args, 2), ...ports, busPort } };
};

export const parseFailover: BusRequestParser = (args) => {
  if (args.count > 3) return wrongFormError(args, 'CLUSTER');
  if (args.count === 2) return { name: 'failover', mode: 'default' };
  const mode = stringArgument(args, 2).toLowerCase();
  return mode === 'force' || mode === 'takeover' ? { name: 'failover', mode } : ERR.SYNTAX;
};

export const parseReset: BusRequestParser = (args) => {
  if (args.count > 3) return wrongFormError(args, 'CLUSTER');
  const mode = args.count === 2 ? 'soft' : stringArgument(args, 2).toLowerCase();
  return mode === 'soft' || mode === 'hard' ? { name: 'reset', isHard: mode === 'hard' } : ERR.SYNTAX;
};

export const parseConfigEpoch: BusRequestParser = (args) => {
  const epoch = longAt(args, 2);
  if (Number.isNaN(epoch)) return ERR.NOT_INTEGER;
  if (epoch < 0 || epoch > MAX_EPOCH) return `ERR Invalid config epoch specified: ${stringArgument(args, 2)}`;
  return { name: 'set-config-epoch', epoch };
};

function debugCommand(parse: BusRequestParser): SessionHandler {
  return withBus(busRequestHandler(parse), (_session, _args, reply) =>
    reply.error('ERR Debug option only available for cluster mode enabled setup!'),
  );
}

export const debugClusterLink = debugCommand((args) => {
  if (args.count !== 5 || !args.equalsIgnoreCase(2, 'kill')) return wrongFormError(args, 'DEBUG');
  const direction = stringArgument(args, 3).toLowerCase();
  if (!['to', 'from', 'all'].includes(direction)) return `ERR Unknown direction ${stringArgument(args, 3)}`;
  return { name: 'kill-link', direction, node: stringArgument(args, 4) };
});

export const debugDropPackets = debugCommand((args) => {
  if (args.count !== 3) return wrongFormError(args, 'DEBUG');
  const type = longAt(args, 2);
  return Number.isNaN(type) ? ERR.NOT_INTEGER : { name: 'drop-packets', type };
});
