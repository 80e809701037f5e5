/**
 * Determines which member runs a command. Commands that are not listed here and access no data run on the client's
 * node: CONFIG, SHUTDOWN, ACL, INFO …
 */

import type { Session } from '../../../engine/api/session/session.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';

export const CHANGES = FLAG.write | FLAG.may_replicate;

/** The routes. Values from `subscribe` upwards need handling by the relay even on a node that leads all regions. */
export const ROUTE = {
  local: 0,
  /**
   * The command runs locally, but waits until a running election has finished, because clients use it to find the
   * leader.
   */
  discovery: 1,
  /** The command accesses data, and the region gate decides where it runs. */
  data: 2,
  /** The command uses data, but never runs at a follower. */
  watch: 3,
  snapshot: 4,
  leader: 5,
  /** The command runs on the leader of the region of the connection's last write. */
  lastWrite: 6,
  /** The command runs on the leader and also locally, so that read-only scripts can run on this node. */
  both: 7,
  subscribe: 8,
  token: 9,
} as const;

const NAMED: readonly [route: number, names: RegExp][] = [
  [ROUTE.local, /\|help$|^script\|debug$/],
  [ROUTE.discovery, /^sentinel\|(get-master-addr-by-name|masters?)$|^cluster\|(slots|shards)$|^p?sync$/],
  [ROUTE.watch, /^watch$/],
  [ROUTE.snapshot, /^client\|snapshot$/],
  [ROUTE.lastWrite, /^wait(aof)?$/],
  [ROUTE.both, /^script\|(load|flush)$/],
  [ROUTE.subscribe, /^[ps]?subscribe$/],
  [ROUTE.token, /^client\|token$/],
];
const AT_LEADER = /^s?publish$|^(pubsub|script|function)\|/;
/** Local commands that have the same effect on the leader, so a transaction that contains them may be forwarded. */
const ANYWHERE = /^(ping|echo|time|select|unwatch|client\|once)$/;

/** Returns a ROUTE value. Matches the command name against regular expressions, so callers should cache the result. */
export function routeOf(command: CommandInfo): number {
  const named = NAMED.find(([, names]) => names.test(command.fullName));
  if (named !== undefined) return named[0];
  if ((command.flagBits & FLAG.protected) !== 0) return ROUTE.local;
  if (command.usesData) return ROUTE.data;
  return command.spec.showsStream || AT_LEADER.test(command.fullName) ? ROUTE.leader : ROUTE.local;
}

/** Returns true if a command, or the transaction that it ends, may change data. */
export function mayChange({ multi }: Session, command: CommandInfo): boolean {
  return ((multi?.gateFlags(command) ?? command.flagBits) & CHANGES) !== 0;
}

/**
 * Returns true if a transaction that contains this command may be forwarded to the leader. `route` is the result of
 * `routeOf`.
 */
export function mayForwardInTransaction(command: CommandInfo, route: number): boolean {
  return (route >= ROUTE.data && route <= ROUTE.both) || ANYWHERE.test(command.fullName);
}
