/** GEOADD, GEOPOS, GEODIST and GEOHASH. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import { FIXED_17_BYTES, writeFixed17 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { distanceMeters, GeoPoint, geohashText, scoreOf } from '../../storage/types/geo/geo-hash.ts';
import { ADD_FLAG } from '../../storage/types/sorted-sets/sorted-set-value.ts';
import { addScored, CHANGED, reserveForScores } from '../sorted-sets/sorted-set-add.ts';
import { pointArgument, unitArgument } from './geo-arguments.ts';

const { onlyNew: ONLY_NEW, onlyPresent: ONLY_PRESENT } = ADD_FLAG;

const point = new GeoPoint();
const otherPoint = new GeoPoint();
const digits = Buffer.alloc(FIXED_17_BYTES);
const digitsView = new DataView(digits.buffer, digits.byteOffset, digits.length);

export function geoadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let flags = 0;
  let first = 2;
  for (; first < args.count; first++) {
    if (args.equalsIgnoreCase(first, 'nx')) flags |= ONLY_NEW;
    else if (args.equalsIgnoreCase(first, 'xx')) flags |= ONLY_PRESENT;
    else if (args.equalsIgnoreCase(first, 'ch')) flags |= CHANGED;
    else break;
  }
  const isBoth = (flags & ONLY_NEW) !== 0 && (flags & ONLY_PRESENT) !== 0;
  const members = (args.count - first) / 3;
  if (!Number.isInteger(members) || members === 0 || isBoth) return reply.error(ERR.SYNTAX);
  const scores = reserveForScores(members);
  for (let i = 0; i < members; i++) {
    if (!pointArgument(args, first + i * 3, point, reply)) return;
    scores[i] = scoreOf(point.longitude, point.latitude);
  }
  addScored(ctx, args, first + 2, 3, members, flags, reply);
}

/**
 * Decodes the coordinates of the member in argument `arg` into `into`, using the sorted set in `ctx.entry`. Returns
 * false if the key or the member does not exist.
 */
export function memberPoint(ctx: CommandContext, args: Args, arg: number, into: GeoPoint): boolean {
  const { ks, entry } = ctx;
  if (entry === 0) return false;
  const sets = ks.values.sortedSets;
  if (!sets.find(ks.structure(entry), ks.encodingOf(entry), args.buf, args.starts[arg], args.ends[arg])) return false;
  into.decode(sets.score);
  return true;
}

/** Writes the array [longitude, latitude], in degrees. */
export function replyCoordinates(from: GeoPoint, reply: ReplyWriter): void {
  reply.array(2);
  reply.doubleView(digitsView, digits, 0, writeFixed17(digits, 0, from.longitude));
  reply.doubleView(digitsView, digits, 0, writeFixed17(digits, 0, from.latitude));
}

export function geopos(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  reply.array(args.count - 2);
  for (let arg = 2; arg < args.count; arg++) {
    if (memberPoint(ctx, args, arg, point)) replyCoordinates(point, reply);
    else reply.nullArray();
  }
}

export function geohash(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  reply.array(args.count - 2);
  for (let arg = 2; arg < args.count; arg++) {
    if (memberPoint(ctx, args, arg, point)) reply.bulkText(geohashText(point));
    else reply.null();
  }
}

/** Formats a distance with four decimals. */
export function distanceText(distance: number): string {
  return distance.toFixed(4);
}

export function geodist(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let meters = 1;
  if (args.count === 5) {
    meters = unitArgument(args, 4, reply);
    if (Number.isNaN(meters)) return;
  } else if (args.count > 5) {
    return reply.error(ERR.SYNTAX);
  }
  if (!typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  if (!memberPoint(ctx, args, 2, point) || !memberPoint(ctx, args, 3, otherPoint)) return reply.null();
  const { longitude, latitude } = point;
  const distance = distanceMeters(longitude, latitude, otherPoint.longitude, otherPoint.latitude);
  reply.bulkText(distanceText(distance / meters));
}
