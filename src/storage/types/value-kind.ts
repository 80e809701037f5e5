/**
 * The operations that the keyspace requires of each type whose values are structures in the arena. A value is
 * identified by a root handle and an encoding number (0 to 7, with a meaning per type); both are stored in the entry of
 * the key.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
export interface ValueKind {
  /** Returns the name that OBJECT ENCODING reports. */
  encodingName(encoding: number): string;
  /** Returns the number of elements: list items, fields, members, stream entries. */
  count(root: Handle, encoding: number): number;
  /** Called when a value is stored under a key, also by a rename. `keyHash` locates the entry. Allocates nothing. */
  afterLink?(root: Handle, keyHash: number): void;
  /** Returns the approximate number of blocks to free. It decides whether the value is freed at once or in steps. */
  freeEffort(root: Handle, encoding: number): number;
  /**
   * Frees up to about `budget` blocks of a value that no longer belongs to a key. Returns true if blocks remain. The
   * last call frees the root. Allocates nothing.
   */
  releaseStep(root: Handle, encoding: number, budget: number): boolean;
  /**
   * Returns the bytes of all blocks of the value. Blocks of single elements are estimated from `samples` of them (0
   * means all).
   */
  memoryBytes(root: Handle, encoding: number, samples: number): number;
}
