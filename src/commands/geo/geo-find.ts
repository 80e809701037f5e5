/** GEOSEARCH, GEOSEARCHSTORE and the deprecated GEORADIUS commands. They share one search and differ only in syntax. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { SORTED_SET_EVENT } from '../../storage/keyspace/key-events.ts';
import { GeoPoint } from '../../storage/types/geo/geo-hash.ts';
import { GeoShape } from '../../storage/types/geo/geo-search.ts';
import { selectAsPeers } from '../../storage/types/geo/peer-selection.ts';
import { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';
import { hasHexadecimal } from '../sorted-sets/sorted-set-arguments.ts';
import { storeCollected } from '../sorted-sets/sorted-set-store.ts';
import { distanceText, memberPoint, replyCoordinates } from './geo.ts';
import { boxArgument, pointArgument, polygonArgument, radiusArgument } from './geo-arguments.ts';

const ORDER = { none: 0, ascending: 1, descending: 2 } as const;

/** Describes the argument syntax of one geo search command. */
export interface SearchForm {
  /** Argument index of the searched key. */
  readonly source: number;
  /** Argument index of the first option. */
  readonly options: number;
  /**
   * How the centre is specified: as longitude and latitude after the key, as a member after the key, or by FROMMEMBER
   * or FROMLONLAT.
   */
  readonly centre: 'point' | 'member' | 'options';
  /**
   * Whether the command stores its result: never, always (at key argument 1), or only at the key of a STORE or
   * STOREDIST option.
   */
  readonly stores: 'never' | 'always' | 'by option';
}

const NO_MEMBER = 'ERR could not decode requested zset member';
/** Tie-breaking comparator that keeps members at the same distance in the order in which they were found. */
const keepOrder = (): number => 0;

/**
 * Parses and executes a geo search. `collector` holds the matching members with their distances in meters, and `scores`
 * holds their geohash scores at the same indexes.
 */
class GeoFinder {
  readonly shape = new GeoShape();
  readonly collector = new ScoreCollector();
  /** The argument index of the key that gets the result, or 0 if there is none. */
  storeKey = 0;
  storesDistances = false;
  private readonly stored = new ScoreCollector();
  private scores: number[] = [];
  private withDistance = false;
  private withHash = false;
  private withCoordinates = false;
  private order: number = ORDER.none;
  private count = 0;
  private isAny = false;
  private hasMember = false;
  private hasPoint = false;
  private hasRadius = false;
  private hasBox = false;
  private readonly centre = new GeoPoint();

  /** Reads the arguments. Call it after looking up the searched key. Returns false after an error reply. */
  parse(ctx: CommandContext, args: Args, form: SearchForm, reply: ReplyWriter): boolean {
    this.storeKey = form.stores === 'always' ? 1 : 0;
    this.storesDistances = false;
    this.withDistance = this.withHash = this.withCoordinates = this.isAny = false;
    this.hasMember = this.hasPoint = this.hasRadius = this.hasBox = false;
    this.order = ORDER.none;
    this.count = 0;
    this.shape.meters = 1;
    this.shape.polygon = null;
    if (!this.parseCentre(ctx, args, form, reply)) return false;
    for (let i = form.options; i < args.count; i++) {
      const used = this.parsePlain(args, i) ? 1 : this.parseOption(ctx, args, i, form, reply);
      if (used === 0) return false;
      i += used - 1;
    }
    const error = this.conflict(args, form);
    if (error !== null) reply.error(error);
    return error === null;
  }

  private parseCentre(ctx: CommandContext, args: Args, form: SearchForm, reply: ReplyWriter): boolean {
    if (form.centre === 'options') return true;
    if (form.centre === 'point') {
      if (!pointArgument(args, 2, this.centre, reply)) return false;
    } else {
      // If the key does not exist, skip the member and the radius; only the options are validated.
      if (ctx.entry === 0) return true;
      if (!memberPoint(ctx, args, 2, this.centre)) return reply.reject(NO_MEMBER, false);
    }
    this.takeCentre();
    return radiusArgument(args, form.options - 2, this.shape, reply);
  }

  private takeCentre(): void {
    this.shape.longitude = this.centre.longitude;
    this.shape.latitude = this.centre.latitude;
  }

  /** Parses an option that takes no value. Returns false if argument `i` is not such an option. */
  private parsePlain(args: Args, i: number): boolean {
    if (args.equalsIgnoreCase(i, 'withdist')) this.withDistance = true;
    else if (args.equalsIgnoreCase(i, 'withhash')) this.withHash = true;
    else if (args.equalsIgnoreCase(i, 'withcoord')) this.withCoordinates = true;
    else if (args.equalsIgnoreCase(i, 'any')) this.isAny = true;
    else if (args.equalsIgnoreCase(i, 'asc')) this.order = ORDER.ascending;
    else if (args.equalsIgnoreCase(i, 'desc')) this.order = ORDER.descending;
    else return false;
    return true;
  }

  /**
   * Parses any other option at argument `i`. Returns the number of arguments consumed, including the keyword, or 0
   * after an error reply.
   */
  private parseOption(ctx: CommandContext, args: Args, i: number, form: SearchForm, reply: ReplyWriter): number {
    const left = args.count - i - 1;
    if (left >= 1 && args.equalsIgnoreCase(i, 'count')) {
      this.count = longArgument(args, i + 1, reply);
      if (Number.isNaN(this.count)) return 0;
      return this.count > 0 ? 2 : reply.reject('ERR COUNT must be > 0', 0);
    }
    if (form.stores === 'by option' && left >= 1) {
      const byDistance = args.equalsIgnoreCase(i, 'storedist');
      if (byDistance || args.equalsIgnoreCase(i, 'store')) {
        this.storeKey = i + 1;
        this.storesDistances = byDistance;
        return 2;
      }
    }
    if (form.centre === 'options') return this.parseSearchOption(ctx, args, i, form, reply);
    return reply.reject(ERR.SYNTAX, 0);
  }

  private parseSearchOption(ctx: CommandContext, args: Args, i: number, form: SearchForm, reply: ReplyWriter): number {
    const left = args.count - i - 1;
    const isElsewhere = this.hasMember || this.hasPoint || this.hasRadius || this.hasBox;
    if (left >= 1 && !isElsewhere && args.equalsIgnoreCase(i, 'bypolygon')) {
      const used = polygonArgument(args, i + 1, this.shape, reply);
      return used === 0 ? 0 : used + 1;
    }
    if (form.stores === 'always' && args.equalsIgnoreCase(i, 'storedist')) {
      this.storesDistances = true;
      return 1;
    }
    // BYPOLYGON defines both the centre and the shape, so no other FROM or BY option may follow it.
    if (this.shape.polygon !== null) return reply.reject(ERR.SYNTAX, 0);
    if (left >= 1 && !this.hasPoint && args.equalsIgnoreCase(i, 'frommember')) {
      this.hasMember = true;
      if (ctx.entry === 0) return 2;
      if (!memberPoint(ctx, args, i + 1, this.centre)) return reply.reject(NO_MEMBER, 0);
      this.takeCentre();
      return 2;
    }
    if (left >= 2 && !this.hasMember && args.equalsIgnoreCase(i, 'fromlonlat')) {
      this.hasPoint = true;
      if (!pointArgument(args, i + 1, this.centre, reply)) return 0;
      this.takeCentre();
      return 3;
    }
    if (left >= 2 && !this.hasBox && args.equalsIgnoreCase(i, 'byradius')) {
      this.hasRadius = true;
      return radiusArgument(args, i + 1, this.shape, reply) ? 3 : 0;
    }
    if (left >= 3 && !this.hasRadius && args.equalsIgnoreCase(i, 'bybox')) {
      this.hasBox = true;
      return boxArgument(args, i + 1, this.shape, reply) ? 4 : 0;
    }
    return reply.reject(ERR.SYNTAX, 0);
  }

  private conflict(args: Args, form: SearchForm): string | null {
    if (this.storeKey !== 0 && (this.withDistance || this.withHash || this.withCoordinates)) {
      const name = form.stores === 'always' ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS';
      return `ERR ${name} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`;
    }
    const isSearch = form.centre === 'options' && this.shape.polygon === null;
    if (isSearch && !this.hasMember && !this.hasPoint)
      return `ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${args.text(0)}`;
    if (isSearch && !this.hasRadius && !this.hasBox)
      return `ERR exactly one of BYRADIUS and BYBOX can be specified for ${args.text(0)}`;
    return this.isAny && this.count === 0 ? 'ERR the ANY argument requires COUNT argument' : null;
  }

  /** Collects the members inside the shape, in the order of the reply and limited by COUNT. */
  find(ctx: CommandContext): void {
    const { ks, entry } = ctx;
    const { shape, collector } = this;
    collector.clear();
    this.scores = [];
    if (entry === 0) return;
    shape.cover();
    const limit = this.isAny ? this.count : Number.POSITIVE_INFINITY;
    const sets = ks.values.sortedSets;
    const root = ks.structure(entry);
    const encoding = ks.encodingOf(entry);
    for (const range of shape.ranges) {
      sets.scoreRange(root, encoding, range);
      let left = sets.to - sets.from;
      if (left > 0) sets.seekRank(root, encoding, sets.from);
      for (; left > 0 && collector.count < limit; left--) {
        sets.loadScore();
        if (shape.contains(sets.score)) {
          sets.loadMember();
          collector.append(sets.mBuf, sets.mStart, sets.mEnd, shape.distance);
          this.scores.push(sets.score);
        }
        sets.next();
      }
    }
    this.arrange(ctx);
  }

  private arrange(ctx: CommandContext): void {
    const { collector } = this;
    const limit = this.count > 0 ? this.count : collector.count;
    const nearestFirst = this.order === ORDER.none ? this.count > 0 && !this.isAny : this.order === ORDER.ascending;
    // Skein's own journals and logs are excluded: earlier versions recorded the command after a stable sort.
    const isFromPeer = ctx.origin.redisVersion > 0 || (ctx.origin.obeysUpstream && !ctx.origin.replaysRecords);
    if (!nearestFirst && this.order !== ORDER.descending) collector.inGivenOrder(limit);
    else if (isFromPeer && this.storeKey !== 0 && limit < collector.count) {
      collector.inGivenOrder();
      selectAsPeers(collector.order, collector.count, collector.scores, nearestFirst ? 1 : -1, limit);
      collector.orderCount = limit;
    } else collector.sortBy(keepOrder, !nearestFirst, limit);
  }

  reply(reply: ReplyWriter): void {
    const { collector, shape, withDistance, withHash, withCoordinates } = this;
    const { order, bytes, starts, lengths, scores: distances } = collector;
    const parts = (withDistance ? 1 : 0) + (withHash ? 1 : 0) + (withCoordinates ? 1 : 0);
    reply.array(collector.orderCount);
    for (let i = 0; i < collector.orderCount; i++) {
      const n = order[i];
      if (parts > 0) reply.array(parts + 1);
      reply.bulk(bytes, starts[n], starts[n] + lengths[n]);
      if (withDistance) reply.bulkText(distanceText(distances[n] / shape.meters));
      if (withHash) reply.integer(this.scores[n]);
      if (!withCoordinates) continue;
      this.centre.decode(this.scores[n]);
      replyCoordinates(this.centre, reply);
    }
  }

  /**
   * Returns the matching members for STORE, sorted by the scores that they get in the destination: their distances with
   * STOREDIST, otherwise their geohash scores.
   */
  storedResult(): ScoreCollector {
    const found = this.collector;
    const { order, bytes, starts, lengths, scores: distances } = found;
    const result = this.stored;
    result.clear();
    for (let i = 0; i < found.orderCount; i++) {
      const n = order[i];
      const score = this.storesDistances ? distances[n] / this.shape.meters : this.scores[n];
      result.append(bytes, starts[n], starts[n] + lengths[n], score);
    }
    result.sort();
    return result;
  }
}

const finder = new GeoFinder();

/** Runs GEOSEARCH, GEOSEARCHSTORE or a GEORADIUS command, as described by `form`. */
export function search(ctx: CommandContext, args: Args, form: SearchForm, reply: ReplyWriter): void {
  if (!typedRead(ctx, form.source, TYPE_SORTED_SET, reply) || !finder.parse(ctx, args, form, reply)) return;
  finder.find(ctx);
  if (finder.storeKey === 0) return finder.reply(reply);
  const event = form.stores === 'always' ? SORTED_SET_EVENT.geosearchstore : SORTED_SET_EVENT.georadiusstore;
  const result = finder.storedResult();
  // Journal the result instead of the command if Redis 7 could not reproduce it: Redis 7 does not support BYPOLYGON,
  // and its sine function, on which distances depend, may differ in the last bit. If COUNT has dropped members, it
  // may also keep other members among those at equal distances.
  const hasDropped = result.count < finder.collector.count;
  const isNotPortable = finder.shape.polygon !== null || finder.storesDistances || hasDropped;
  // Also journal the result if an argument is a hexadecimal number, which Valkey rejects. A member or key name that
  // merely looks like one is a harmless false positive.
  const mayDiffer = isNotPortable || hasHexadecimal(args, form.source + 1, args.count);
  storeCollected(ctx, args, finder.storeKey, result, event, mayDiffer, reply, result.count);
}

/**
 * Returns the key finder for GEORADIUS and GEORADIUSBYMEMBER, whose options start at argument `options`. It reports the
 * searched key and the key after the last STORE or STOREDIST. That key may itself be named `store`.
 */
export function storingKeys(options: number): (args: Args, out: Int32Array) => number {
  return (args, out) => {
    out[0] = 1;
    let found = 1;
    for (let i = options; i + 1 < args.count; i++) {
      if (!args.equalsIgnoreCase(i, 'store') && !args.equalsIgnoreCase(i, 'storedist')) continue;
      out[1] = ++i;
      found = 2;
    }
    return found;
  };
}
