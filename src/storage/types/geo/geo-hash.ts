/**
 * Positions as cells of a grid, and cells as numbers: the scores of a geo set, as in Redis.
 *
 *   grid of step s: 2^s cells from longitude -180 to 180, 2^s from latitude -85.05112878 to 85.05112878
 *   score: the cell of step 26 in 52 bits, from the lowest on: latitude bit 0, longitude bit 0, latitude bit 1,
 *   longitude bit 1, …
 *
 * At the upper end of a range the index is 2^s, which has one bit more; a score then has up to 54 bits.
 */
export const MAX_LONGITUDE = 180;
export const MAX_LATITUDE = 85.05112878;
/** Scores with a smaller absolute value are decoded with Number arithmetic, others with bigints. */
const MAX_FAST_SCORE = 2 ** 57;
/** The precision (step) of scores: the number of bits per coordinate. */
export const SCORE_STEP = 26;

const EARTH_RADIUS_METERS = 6372797.560856;
const DEGREE = Math.PI / 180;
const HALF_BITS = 2 ** 26;
const TEXT_LATITUDE = 90;
const ALPHABET = '0123456789bcdefghjkmnpqrstuvwxyz';
/** The length of a geohash string. */
const TEXT_CHARACTERS = 11;

/** Spreads the low 16 bits of `n` over the even bit positions of a 32-bit word. */
function spread(n: number): number {
  let bits = n & 0xffff;
  bits = (bits | (bits << 8)) & 0x00ff00ff;
  bits = (bits | (bits << 4)) & 0x0f0f0f0f;
  bits = (bits | (bits << 2)) & 0x33333333;
  return (bits | (bits << 1)) & 0x55555555;
}

/** Packs the even bits of 32 into 16 bits. */
function gather(n: number): number {
  let bits = n & 0x55555555;
  bits = (bits | (bits >>> 1)) & 0x33333333;
  bits = (bits | (bits >>> 2)) & 0x0f0f0f0f;
  bits = (bits | (bits >>> 4)) & 0x00ff00ff;
  return (bits | (bits >>> 8)) & 0xffff;
}

/** Puts the latitude index into the even bits and the longitude index into the odd ones. Both can be up to 2^26. */
export function interleave(latitudeIndex: number, longitudeIndex: number): number {
  const low = spread(latitudeIndex & 0x1fff) | (spread(longitudeIndex & 0x1fff) << 1);
  const high = spread(latitudeIndex >>> 13) | (spread(longitudeIndex >>> 13) << 1);
  return (high >>> 0) * HALF_BITS + low;
}

/** Returns the index of the cell of step `step` that contains `value`, in a range from -`limit` to `limit`. */
export function cellIndex(value: number, limit: number, step: number): number {
  return Math.trunc(((value + limit) / (limit + limit)) * (1 << step));
}

/** Returns the lower bound of a cell. */
export function cellStart(index: number, limit: number, step: number): number {
  return -limit + (index / (1 << step)) * (limit + limit);
}

/** Returns the score of a position in degrees: the number of its cell in the finest grid. */
export function scoreOf(longitude: number, latitude: number): number {
  return interleave(cellIndex(latitude, MAX_LATITUDE, SCORE_STEP), cellIndex(longitude, MAX_LONGITUDE, SCORE_STEP));
}

/** The position that a score decodes to: the centre of its cell, in degrees. */
export class GeoPoint {
  longitude = 0;
  latitude = 0;

  decode(score: number): void {
    const bits = Math.trunc(score);
    if (!(Math.abs(bits) < MAX_FAST_SCORE)) return this.decodeFar(bits);
    const high = Math.floor(bits / HALF_BITS);
    const low = bits - high * HALF_BITS;
    const latitudeIndex = gather(low) + gather(high | 0) * 0x2000;
    const longitudeIndex = gather(low >>> 1) + gather(high >>> 1) * 0x2000;
    this.longitude = middle(longitudeIndex, MAX_LONGITUDE);
    this.latitude = middle(latitudeIndex, MAX_LATITUDE);
  }

  /**
   * Decodes a score that is too large to be an encoded position. Like Redis on x86, it converts the score to a 64-bit
   * integer; a score that does not fit becomes 0 or the minimum int64.
   */
  private decodeFar(score: number): void {
    let bits = 0n;
    if (score <= -(2 ** 63)) bits = 1n << 63n;
    else if (score < 2 ** 64) bits = BigInt.asUintN(64, BigInt(score));
    let latitudeIndex = 0;
    let longitudeIndex = 0;
    for (let i = 0; i < 32; i++, bits >>= 2n) {
      latitudeIndex += Number(bits & 1n) * 2 ** i;
      longitudeIndex += Number((bits >> 1n) & 1n) * 2 ** i;
    }
    this.longitude = middle(longitudeIndex, MAX_LONGITUDE);
    this.latitude = middle(latitudeIndex, MAX_LATITUDE);
  }
}

function middle(index: number, limit: number): number {
  const value = (cellStart(index, limit, SCORE_STEP) + cellStart(index + 1, limit, SCORE_STEP)) / 2;
  return Math.min(limit, Math.max(-limit, value));
}

/** Returns true if the coordinates, in degrees, are in the range that a geo set can store. */
export function isValidPoint(longitude: number, latitude: number): boolean {
  return Math.abs(longitude) <= MAX_LONGITUDE && Math.abs(latitude) <= MAX_LATITUDE;
}

/** Returns the great-circle distance in meters (haversine formula). Coordinates are in degrees. */
export function distanceMeters(longitude1: number, latitude1: number, longitude2: number, latitude2: number): number {
  const v = Math.sin((longitude2 * DEGREE - longitude1 * DEGREE) / 2);
  if (v === 0) return latitudeDistanceMeters(latitude1, latitude2);
  const from = latitude1 * DEGREE;
  const to = latitude2 * DEGREE;
  const u = Math.sin((to - from) / 2);
  return 2 * EARTH_RADIUS_METERS * Math.asin(Math.sqrt(u * u + Math.cos(from) * Math.cos(to) * v * v));
}

/** Returns the distance along a meridian, which is never negative. The latitudes are in degrees. */
export function latitudeDistanceMeters(latitude1: number, latitude2: number): number {
  return EARTH_RADIUS_METERS * Math.abs(latitude2 * DEGREE - latitude1 * DEGREE);
}

/** Converts meters along a great circle to degrees. */
export function degreesOf(meters: number): number {
  return meters / EARTH_RADIUS_METERS / DEGREE;
}

/** Returns the cosine of an angle in degrees, not radians. */
export function cosine(degrees: number): number {
  return Math.cos(degrees * DEGREE);
}

/** Returns the standard geohash of a position: 11 characters, latitudes up to 90. */
export function geohashText(point: GeoPoint): string {
  const bits = interleave(
    cellIndex(point.latitude, TEXT_LATITUDE, SCORE_STEP),
    cellIndex(point.longitude, MAX_LONGITUDE, SCORE_STEP),
  );
  let text = '';
  for (let i = 1, place = 2 ** 47; i < TEXT_CHARACTERS; i++, place /= 32) text += ALPHABET[(bits / place) & 31];
  // The 52 bits fill ten characters. Redis writes 0 for the last one.
  return text + ALPHABET[0];
}
