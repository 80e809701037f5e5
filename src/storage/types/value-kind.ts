/**
 * What the keyspace needs from each type whose values are structures in the arena. A value is a root handle and an encoding number
 * (0 … 255, with a meaning per type); both are in the entry of the key.
 */
export interface ValueKind {
  /** The name that OBJECT ENCODING reports. */
  encodingName(encoding: number): string;
  /** Number of elements: list items, fields, members, stream entries. */
  count(root: number, encoding: number): number;
  /** Approximate number of blocks to free. It decides whether the value is freed at once or in steps. */
  freeEffort(root: number, encoding: number): number;
  /** Frees up to about `budget` blocks of a value without a key; true: there are more. The last call frees the root. Allocates nothing. */
  releaseStep(root: number, encoding: number, budget: number): boolean;
  /** Bytes of all blocks of the value. Blocks of single elements are estimated from `samples` of them (0: all). */
  memoryBytes(root: number, encoding: number, samples: number): number;
}
