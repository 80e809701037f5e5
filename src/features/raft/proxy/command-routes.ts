/**
 * Which member runs a command. Commands that are not named here and use no data run at the client's node: CONFIG,
 * SHUTDOWN, ACL, INFO …
 */

import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';

/** From `subscribe` on, the relay has work even at a node that leads all regions. */
export const ROUTE = {
  local: 0,
  /** The command runs locally, but waits for an election, because clients use it to find the leader. */
  discovery: 1,
  /** The region gate decides. */
  data: 2,
  /** The command uses data, but never runs at a follower. */
  watch: 3,
  snapshot: 4,
  leader: 5,
  /** The command runs at the leader, and also here for the scripts that read at this node. */
  both: 6,
  subscribe: 7,
  token: 8,
} as const;

const NAMED: readonly [route: number, names: RegExp][] = [
  [ROUTE.local, /\|help$|^script\|debug$/],
  [ROUTE.discovery, /^sentinel\|(get-master-addr-by-name|masters?)$|^cluster\|(slots|shards)$|^p?sync$/],
  [ROUTE.watch, /^watch$/],
  [ROUTE.snapshot, /^client\|snapshot$/],
  [ROUTE.both, /^script\|(load|flush)$/],
  [ROUTE.subscribe, /^[ps]?subscribe$/],
  [ROUTE.token, /^client\|token$/],
];
const AT_LEADER = /^(s?publish|wait|waitaof)$|^(pubsub|script|function)\|/;
/** Local commands that mean the same at the leader, inside a transaction. */
const ANYWHERE = /^(ping|echo|time|select|unwatch|client\|once)$/;

/** Returns one of ROUTE. It tests the name with regular expressions, so callers should keep the result. */
export function routeOf(command: CommandInfo): number {
  const named = NAMED.find(([, names]) => names.test(command.fullName));
  if (named !== undefined) return named[0];
  if ((command.flagBits & FLAG.protected) !== 0) return ROUTE.local;
  if (command.usesData) return ROUTE.data;
  return command.spec.showsStream || AT_LEADER.test(command.fullName) ? ROUTE.leader : ROUTE.local;
}

/** Returns true if a transaction with this command may be passed on to the leader. `route` is that of `routeOf`. */
export function mayLeaveInTransaction(command: CommandInfo, route: number): boolean {
  return (route >= ROUTE.data && route <= ROUTE.both) || ANYWHERE.test(command.fullName);
}
