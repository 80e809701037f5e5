/** The types that MIGRATE's handler, the code that moves the keys, and the cluster share. */

export interface KeyMoveRequest {
  host: string;
  port: number;
  /** The database at the target. */
  db: number;
  timeoutMs: number;
  copies: boolean;
  replaces: boolean;
  /** The arguments of AUTH. If the list is empty, no AUTH is sent. */
  credentials: string[];
  /** The keys exist, are distinct, and are in held shards. */
  keys: Buffer[];
}

/** What MIGRATE must know in a cluster, which provides it. */
export interface SlotRules {
  /** Returns true if this node owns the slot, and sends clients to the target for keys that it lacks. */
  isMigrating(slot: number): boolean;
  /** Returns true if a deletion in the slot will reach the slot's next owner. The caller must hold the latch. */
  mayDelete(slot: number): boolean;
}
