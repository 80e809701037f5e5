/** CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO: the options of client-side caching. */

import { ERR } from '../../engine/api/errors.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Tracking, TrackingOptions } from '../../engine/pubsub/tracking-clients.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const REDIRECT_MISSING = 'ERR The client ID you want redirect to does not exist';
const REDIRECT_TWICE = 'ERR A client can only redirect to a single other client';
const PREFIX_NEEDS_BCAST = 'ERR PREFIX option requires BCAST mode to be enabled';
const SWITCH_MODE =
  "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.";
const NOT_WITH_BCAST = 'ERR OPTIN and OPTOUT are not compatible with BCAST';
const NOT_BOTH = "ERR You can't specify both OPTIN mode and OPTOUT mode";
const SWITCH_OPT =
  "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.";
export const NO_CAPACITY_FOR_PREFIXES = 'OOM not enough memory for more tracked prefixes';
const NOT_TRACKING =
  'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled';

/** Parses the client ID of REDIRECT in argument `i` into `options`. Returns false after an error reply. */
function readRedirect(session: Session, args: Args, i: number, options: TrackingOptions, reply: ReplyWriter): boolean {
  if (options.redirect !== 0) return reply.reject(REDIRECT_TWICE, false);
  const id = parseLong(args.buf, args.starts[i], args.ends[i]);
  if (Number.isNaN(id)) return reply.reject(ERR.NOT_INTEGER, false);
  // The target client must exist. A redirect to the calling client itself is stored as no redirect.
  const info = session.server.clients.list().find((one) => one.id === id);
  if (info === undefined) return reply.reject(REDIRECT_MISSING, false);
  options.redirect = id === session.id ? 0 : id;
  options.redirectRecord = info.record;
  return true;
}

/** Parses the options after ON or OFF. Returns null after an error reply. */
function parseOptions(session: Session, args: Args, reply: ReplyWriter): TrackingOptions | null {
  const options: TrackingOptions = {
    broadcast: false,
    optIn: false,
    optOut: false,
    noLoop: false,
    redirect: 0,
    redirectRecord: -1,
    prefixes: [],
  };
  for (let i = 3; i < args.count; i++) {
    const hasValue = i + 1 < args.count;
    if (args.equalsIgnoreCase(i, 'redirect') && hasValue) {
      if (!readRedirect(session, args, ++i, options, reply)) return null;
    } else if (args.equalsIgnoreCase(i, 'bcast')) options.broadcast = true;
    else if (args.equalsIgnoreCase(i, 'optin')) options.optIn = true;
    else if (args.equalsIgnoreCase(i, 'optout')) options.optOut = true;
    else if (args.equalsIgnoreCase(i, 'noloop')) options.noLoop = true;
    else if (args.equalsIgnoreCase(i, 'prefix') && hasValue) options.prefixes.push(args.text(++i));
    else return reply.reject(ERR.SYNTAX, null);
  }
  return options;
}

/** Returns every element of `prefixes` that overlaps another element, meaning that one starts with the other. */
function overlapping(prefixes: readonly string[]): Set<string> {
  const found = new Set<string>();
  // In sorted order, a string is directly followed by all strings that start with it. `ancestors` is a stack in which
  // each element is a prefix of the next.
  const ancestors: string[] = [];
  for (const prefix of [...prefixes].sort()) {
    while (ancestors.length > 0 && !prefix.startsWith(ancestors[ancestors.length - 1])) ancestors.pop();
    if (ancestors.length > 0) found.add(prefix).add(ancestors[ancestors.length - 1]);
    ancestors.push(prefix);
  }
  return found;
}

/** Returns the error for the first two prefixes that overlap (one is a prefix of the other), or null if none do. */
function overlap(known: readonly string[], added: readonly string[]): string | null {
  const given = new Set(added);
  const found = overlapping([...known.filter((prefix) => !given.has(prefix)), ...added]);
  if (found.size === 0) return null;
  for (const [i, one] of added.entries()) {
    if (!found.has(one)) continue;
    const overlaps = (other: string) => other.startsWith(one) || one.startsWith(other);
    const before = known.find((other) => other !== one && overlaps(other));
    if (before !== undefined)
      return `ERR Prefix '${one}' overlaps with an existing prefix '${before}'. Prefixes for a single client must not overlap.`;
    const other = added.find((prefix, at) => at > i && overlaps(prefix));
    if (other !== undefined)
      return `ERR Prefix '${one}' overlaps with another provided prefix '${other}'. Prefixes for a single client must not overlap.`;
  }
  return null;
}

/**
 * Returns an error message if the options conflict with each other or with the current tracking mode, otherwise null.
 */
function optionsError(options: TrackingOptions, before: Tracking | null): string | null {
  if (!options.broadcast && options.prefixes.length > 0) return PREFIX_NEEDS_BCAST;
  if (before !== null && before.broadcast !== options.broadcast) return SWITCH_MODE;
  if (options.broadcast && (options.optIn || options.optOut)) return NOT_WITH_BCAST;
  if (options.optIn && options.optOut) return NOT_BOTH;
  if (before !== null && ((options.optIn && before.optOut) || (options.optOut && before.optIn))) return SWITCH_OPT;
  return options.broadcast ? overlap(before?.prefixes ?? [], options.prefixes) : null;
}

export function clientTracking(session: Session, args: Args, reply: ReplyWriter): void {
  const options = parseOptions(session, args, reply);
  if (options === null) return;
  if (args.equalsIgnoreCase(2, 'off')) {
    clearTracking(session);
    return reply.ok();
  }
  if (!args.equalsIgnoreCase(2, 'on')) return reply.error(ERR.SYNTAX);
  const errorText = optionsError(options, session.tracking);
  if (errorText !== null) return reply.error(errorText);
  const { pushes, clients } = session.server;
  const tracking = pushes.tracking.start(session, options);
  if (tracking === null) return reply.error(NO_CAPACITY_FOR_PREFIXES);
  session.tracking = tracking;
  if (options.redirect !== 0) pushes.log.wantRedirects(clients.pin(options.redirectRecord));
  clients.setFlag(session.record, CLIENT_FLAG.tracking, true);
  clients.setFlag(session.record, CLIENT_FLAG.broadcast, options.broadcast);
  clients.setFlag(session.record, CLIENT_FLAG.brokenRedirect, false);
  clients.setTracking(session.record, options.redirect, session.tracking.prefixes.length);
  reply.ok();
}

/** Disables tracking for the session. Used by CLIENT TRACKING OFF and RESET. */
export function clearTracking(session: Session): void {
  const { pushes, clients } = session.server;
  pushes.tracking.stop(session);
  session.tracking = null;
  clients.setFlag(session.record, CLIENT_FLAG.tracking | CLIENT_FLAG.broadcast | CLIENT_FLAG.brokenRedirect, false);
  clients.setTracking(session.record, -1, 0);
}

export function clientCaching(session: Session, args: Args, reply: ReplyWriter): void {
  const { tracking } = session;
  if (tracking === null) return reply.error(NOT_TRACKING);
  if (args.equalsIgnoreCase(2, 'yes')) {
    if (!tracking.optIn)
      return reply.error('ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.');
    tracking.caching = true;
  } else if (args.equalsIgnoreCase(2, 'no')) {
    if (!tracking.optOut)
      return reply.error('ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.');
    tracking.caching = false;
  } else {
    return reply.error(ERR.SYNTAX);
  }
  reply.ok();
}

export function clientGetredir(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.integer(session.tracking === null ? -1 : session.tracking.redirect);
}

function flagsOf(tracking: Tracking | null): string[] {
  if (tracking === null) return ['off'];
  const flags = ['on'];
  if (tracking.broadcast) flags.push('bcast');
  if (tracking.optIn) flags.push('optin');
  if (tracking.optIn && tracking.caching === true) flags.push('caching-yes');
  if (tracking.optOut) flags.push('optout');
  if (tracking.optOut && tracking.caching === false) flags.push('caching-no');
  if (tracking.noLoop) flags.push('noloop');
  if (tracking.isBroken) flags.push('broken_redirect');
  return flags;
}

export function clientTrackinginfo(session: Session, _args: Args, reply: ReplyWriter): void {
  const { tracking } = session;
  const flags = flagsOf(tracking);
  reply.map(3);
  reply.bulkText('flags');
  reply.set(flags.length);
  for (const flag of flags) reply.bulkText(flag);
  reply.bulkText('redirect');
  reply.integer(tracking === null ? -1 : tracking.redirect);
  reply.bulkText('prefixes');
  const prefixes = tracking?.prefixes ?? [];
  reply.array(prefixes.length);
  for (const prefix of prefixes) reply.bulkText(prefix);
}
