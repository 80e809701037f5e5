/**
 * A polygon in the longitude-latitude plane: its edges are straight lines in that plane, and none crosses the date
 * line.
 */

const RADIANS = Math.PI / 180;

/** A polygon with its bounding box, in degrees. */
export class GeoPolygon {
  /** Longitude and latitude of each vertex. */
  private readonly vertices: Float64Array;
  west = Number.POSITIVE_INFINITY;
  south = Number.POSITIVE_INFINITY;
  east = Number.NEGATIVE_INFINITY;
  north = Number.NEGATIVE_INFINITY;

  constructor(vertices: Float64Array) {
    this.vertices = vertices;
    for (let i = 0; i < vertices.length; i += 2) {
      this.west = Math.min(this.west, vertices[i]);
      this.east = Math.max(this.east, vertices[i]);
      this.south = Math.min(this.south, vertices[i + 1]);
      this.north = Math.max(this.north, vertices[i + 1]);
    }
  }

  /** Returns the spherical centroid of the vertices, from which distances are measured. */
  centroid(): [longitude: number, latitude: number] {
    let [x, y, z] = [0, 0, 0];
    for (let i = 0; i < this.vertices.length; i += 2) {
      const longitude = this.vertices[i] * RADIANS;
      const latitude = this.vertices[i + 1] * RADIANS;
      x += Math.cos(latitude) * Math.cos(longitude);
      y += Math.cos(latitude) * Math.sin(longitude);
      z += Math.sin(latitude);
    }
    return [Math.atan2(y, x) / RADIANS, Math.atan2(z, Math.hypot(x, y)) / RADIANS];
  }

  /**
   * Returns true if the point is inside the polygon, by ray casting: a ray from the point to the east crosses an odd
   * number of edges.
   */
  contains(longitude: number, latitude: number): boolean {
    const { vertices } = this;
    let isInside = false;
    let lastX = vertices[vertices.length - 2];
    let lastY = vertices[vertices.length - 1];
    for (let i = 0; i < vertices.length; i += 2) {
      const x = vertices[i];
      const y = vertices[i + 1];
      if (y > latitude !== lastY > latitude && longitude < ((lastX - x) * (latitude - y)) / (lastY - y) + x) {
        isInside = !isInside;
      }
      lastX = x;
      lastY = y;
    }
    return isInside;
  }
}
