/**
 * Parsers for the coordinates, distances and units in geo command arguments. Each parser writes its own error reply.
 */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import { ERR } from '../../engine/api/errors.ts';
import { rangeArgument } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { GeoPoint, isValidPoint } from '../../storage/types/geo/geo-hash.ts';
import { GeoPolygon } from '../../storage/types/geo/geo-polygon.ts';
import type { GeoShape } from '../../storage/types/geo/geo-search.ts';

const UNIT_ERROR = 'ERR unsupported unit provided. please use M, KM, FT, MI';

function number(args: Args, index: number): number {
  return parseFloatStrict(args.buf, args.starts[index], args.ends[index]);
}

/** Reads longitude and latitude from argument `index` on. Returns false after an error reply. */
export function pointArgument(args: Args, index: number, point: GeoPoint, reply: ReplyWriter): boolean {
  point.longitude = number(args, index);
  point.latitude = number(args, index + 1);
  if (Number.isNaN(point.longitude) || Number.isNaN(point.latitude)) return reply.reject(ERR.NOT_FLOAT, false);
  if (isValidPoint(point.longitude, point.latitude)) return true;
  return reply.reject(`ERR invalid longitude,latitude pair ${fixed(point.longitude)},${fixed(point.latitude)}`, false);
}

/** Formats a number like C's %f. */
function fixed(n: number): string {
  if (!Number.isFinite(n)) return n > 0 ? 'inf' : '-inf';
  return Math.abs(n) < 1e21 ? n.toFixed(6) : `${BigInt(n)}.000000`;
}

/** Parses the unit in argument `index`. Returns the number of meters per unit, or NaN after an error reply. */
export function unitArgument(args: Args, index: number, reply: ReplyWriter): number {
  if (args.equalsIgnoreCase(index, 'm')) return 1;
  if (args.equalsIgnoreCase(index, 'km')) return 1000;
  if (args.equalsIgnoreCase(index, 'ft')) return 0.3048;
  if (args.equalsIgnoreCase(index, 'mi')) return 1609.34;
  return reply.reject(UNIT_ERROR, Number.NaN);
}

/** Reads radius and unit from argument `index` on. Returns false after an error reply. */
export function radiusArgument(args: Args, index: number, shape: GeoShape, reply: ReplyWriter): boolean {
  shape.isBox = false;
  shape.radius = number(args, index);
  if (Number.isNaN(shape.radius)) return reply.reject('ERR need numeric radius', false);
  if (shape.radius < 0) return reply.reject('ERR radius cannot be negative', false);
  shape.meters = unitArgument(args, index + 1, reply);
  return !Number.isNaN(shape.meters);
}

const MAX_VERTICES = 2 ** 31 - 1;

/**
 * Parses the vertex count and the coordinates of BYPOLYGON, starting at argument `index`, into `shape`. Returns the
 * number of arguments consumed, or 0 after an error reply.
 */
export function polygonArgument(args: Args, index: number, shape: GeoShape, reply: ReplyWriter): number {
  const count = rangeArgument(args, index, -MAX_VERTICES, MAX_VERTICES, reply, 'ERR invalid number of vertices');
  if (Number.isNaN(count)) return 0;
  if (count < 3 || index + count * 2 >= args.count)
    return reply.reject('ERR GEOSEARCH BYPOLYGON must have at least 3 vertices', 0);
  const vertices = newArray(Float64Array, count * 2);
  const point = new GeoPoint();
  for (let i = 0; i < count; i++) {
    if (!pointArgument(args, index + 1 + i * 2, point, reply)) return 0;
    vertices[i * 2] = point.longitude;
    vertices[i * 2 + 1] = point.latitude;
  }
  shape.polygon = new GeoPolygon(vertices);
  [shape.longitude, shape.latitude] = shape.polygon.centroid();
  shape.isBox = false;
  return 1 + count * 2;
}

/** Reads width, height and unit from argument `index` on. Returns false after an error reply. */
export function boxArgument(args: Args, index: number, shape: GeoShape, reply: ReplyWriter): boolean {
  shape.isBox = true;
  shape.width = number(args, index);
  if (Number.isNaN(shape.width)) return reply.reject('ERR need numeric width', false);
  shape.height = number(args, index + 1);
  if (Number.isNaN(shape.height)) return reply.reject('ERR need numeric height', false);
  if (shape.width < 0 || shape.height < 0) return reply.reject('ERR height or width cannot be negative', false);
  shape.meters = unitArgument(args, index + 2, reply);
  return !Number.isNaN(shape.meters);
}
