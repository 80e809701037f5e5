/**
 * Searches a geo set: a grid cell and its eight neighbours cover a circle, box or polygon, and each cell is a range of
 * scores. The cells are visited in the same order as in Redis, because that determines the order of the results:
 * centre, north, south, east, west, north-east, north-west, south-east, south-west.
 */

import { ScoreRange } from '../sorted-sets/score-range.ts';
import {
  cellIndex,
  cellStart,
  cosine,
  degreesOf,
  distanceMeters,
  GeoPoint,
  interleave,
  latitudeDistanceMeters,
  MAX_LATITUDE,
  MAX_LONGITUDE,
  SCORE_STEP,
} from './geo-hash.ts';
import type { GeoPolygon } from './geo-polygon.ts';

/** Half of the equator, in meters. */
const MERCATOR_MAX_METERS = 20037726.37;
/** Beyond these latitudes, the search uses cells that are one and two steps coarser. */
const HIGH_LATITUDE = 66;
const HIGHEST_LATITUDE = 80;
/** A safety factor that is much larger than the rounding error of a distance. */
const ROUNDING_MARGIN = 1.000001;

/** The offsets of the nine cells from the centre cell, in search order. */
const NEIGHBOURS: readonly (readonly [east: number, north: number])[] = [
  [0, 0],
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
];

/** The area to search; one object per thread, filled by each command. */
export class GeoShape {
  longitude = 0;
  latitude = 0;
  isBox = false;
  /** The polygon, or null for a circle or box. */
  polygon: GeoPolygon | null = null;
  /** The dimensions, in the unit of the command. */
  radius = 0;
  width = 0;
  height = 0;
  /** The length of that unit in meters. */
  meters = 1;
  /** The distance from the centre in meters, set by `contains`. */
  distance = 0;
  readonly point = new GeoPoint();
  /** The ranges of scores to read, in this order. Set by `cover`. */
  readonly ranges: ScoreRange[] = [];

  /** Returns true if the position of this score is inside. Fills `point` and, if it is inside, `distance`. */
  contains(score: number): boolean {
    const { point, longitude, latitude, meters } = this;
    point.decode(score);
    if (this.polygon?.contains(point.longitude, point.latitude) === false) return false;
    if (this.isBox) {
      if (latitudeDistanceMeters(point.latitude, latitude) > (this.height * meters) / 2) return false;
      const across = distanceMeters(point.longitude, point.latitude, longitude, point.latitude);
      if (across > (this.width * meters) / 2) return false;
    } else if (this.polygon === null) {
      // The distance along the meridian is a lower bound that needs no trigonometry.
      if (latitudeDistanceMeters(point.latitude, latitude) > this.radius * meters * ROUNDING_MARGIN) return false;
    }
    this.distance = distanceMeters(longitude, latitude, point.longitude, point.latitude);
    return this.isBox || this.polygon !== null || this.distance <= this.radius * meters;
  }

  /** Fills `ranges` with the cells that cover the area. */
  cover(): void {
    if (this.polygon !== null) return this.coverPolygon(this.polygon);
    const { longitude, latitude, meters } = this;
    const halfHeight = (this.isBox ? this.height / 2 : this.radius) * meters;
    const halfWidth = (this.isBox ? this.width / 2 : this.radius) * meters;
    const up = degreesOf(halfHeight);
    // The edge nearer to a pole spans more degrees.
    const aside = degreesOf(halfWidth) / cosine(latitude < 0 ? latitude - up : latitude + up);
    const reach = this.isBox ? Math.sqrt((this.width / 2) ** 2 + (this.height / 2) ** 2) : this.radius;
    const bounds = [longitude - aside, latitude - up, longitude + aside, latitude + up] as const;
    let step = estimateStep(reach * meters, latitude);
    if (step > 1 && !cellsReach(longitude, latitude, step, bounds)) step--;
    this.fillRanges(step, bounds);
  }

  private coverPolygon({ west, south, east, north }: GeoPolygon): void {
    const { longitude, latitude } = this;
    const bounds = [west, south, east, north] as const;
    // The centroid of a polygon that spans about half of the globe can lie outside its bounding box; search everything
    // then.
    if (longitude < west || longitude >= east || latitude < south || latitude >= north) return this.coverAll();
    const reach = Math.max(
      distanceMeters(longitude, latitude, west, south),
      distanceMeters(longitude, latitude, east, north),
    );
    let step = estimateStep(reach, latitude);
    while (step > 1 && !cellsReach(longitude, latitude, step, bounds)) step--;
    this.fillRanges(step, bounds);
  }

  private coverAll(): void {
    const range = new ScoreRange();
    range.min = 0;
    range.max = 4 ** SCORE_STEP;
    this.ranges.length = 0;
    this.ranges.push(range);
  }

  private fillRanges(step: number, bounds: Bounds): void {
    const { longitude, latitude, ranges } = this;
    const east = cellIndex(longitude, MAX_LONGITUDE, step);
    const north = cellIndex(latitude, MAX_LATITUDE, step);
    const isFine = step >= 2;
    const skipsSouth = isFine && cellStart(north, MAX_LATITUDE, step) < bounds[1];
    const skipsNorth = isFine && cellStart(north + 1, MAX_LATITUDE, step) > bounds[3];
    const skipsWest = isFine && cellStart(east, MAX_LONGITUDE, step) < bounds[0];
    const skipsEast = isFine && cellStart(east + 1, MAX_LONGITUDE, step) > bounds[2];
    ranges.length = 0;
    let last = Number.NaN;
    NEIGHBOURS.forEach(([dx, dy], i) => {
      if ((dx < 0 && skipsWest) || (dx > 0 && skipsEast) || (dy < 0 && skipsSouth) || (dy > 0 && skipsNorth)) return;
      const cell = interleave(moved(north, dy, step), moved(east, dx, step));
      // The grid wraps around, so two neighbours of a large cell may be the same cell.
      if (cell === last) return;
      if (i > 0) last = cell;
      const range = new ScoreRange();
      const size = 4 ** (SCORE_STEP - step);
      range.min = cell * size;
      range.max = (cell + 1) * size;
      range.maxExcluded = true;
      ranges.push(range);
    });
  }
}

type Bounds = readonly [west: number, south: number, east: number, north: number];

function moved(index: number, by: number, step: number): number {
  return by === 0 ? index : (index + by) & (2 ** step - 1);
}

/** Estimates the finest step at which nine cells cover the circle. */
function estimateStep(meters: number, latitude: number): number {
  if (meters === 0) return SCORE_STEP;
  let step = 1;
  for (let range = meters; range < MERCATOR_MAX_METERS; range *= 2) step++;
  step -= 2;
  const height = Math.abs(latitude);
  if (height > HIGH_LATITUDE) step--;
  if (height > HIGHEST_LATITUDE) step--;
  return Math.min(SCORE_STEP, Math.max(1, step));
}

/** Returns true if the neighbours of the centre cell reach the bounds on all four sides. */
function cellsReach(longitude: number, latitude: number, step: number, bounds: Bounds): boolean {
  const east = cellIndex(longitude, MAX_LONGITUDE, step);
  const north = cellIndex(latitude, MAX_LATITUDE, step);
  const [westEnd, southEnd, eastEnd, northEnd] = bounds;
  return (
    cellStart(moved(north, 1, step) + 1, MAX_LATITUDE, step) >= northEnd &&
    cellStart(moved(north, -1, step), MAX_LATITUDE, step) <= southEnd &&
    cellStart(moved(east, 1, step) + 1, MAX_LONGITUDE, step) >= eastEnd &&
    cellStart(moved(east, -1, step), MAX_LONGITUDE, step) <= westEnd
  );
}
