/** The shared buffers in a structure of memory, and a system that refuses to commit more of them. */

/** Returns all shared buffers that can be reached from `value`, each of them once. */
export function buffersIn(value: unknown, found = new Set<unknown>()): SharedArrayBuffer[] {
  if (typeof value !== 'object' || value === null || found.has(value)) return [];
  found.add(value);
  if (value instanceof SharedArrayBuffer) return [value];
  return Object.values(value).flatMap((part) => buffersIn(part, found));
}

export function committedBytes(memory: unknown): number {
  return buffersIn(memory).reduce((sum, buffer) => sum + buffer.byteLength, 0);
}

/** Lets the buffers of `memory` grow no more in this thread. Returns the function that allows it again. */
export function refuseGrowth(memory: unknown): () => void {
  const buffers = buffersIn(memory);
  for (const buffer of buffers) {
    buffer.grow = () => {
      throw new RangeError('SharedArrayBuffer.prototype.grow: Out of memory');
    };
  }
  return () => {
    for (const buffer of buffers) Reflect.deleteProperty(buffer, 'grow');
  };
}
