/** Finds the SharedArrayBuffers in an object graph, and simulates a system that cannot commit more memory for them. */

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

/** Makes `grow` throw on all buffers of `memory` in this thread. Returns a function that allows growth again. */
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
