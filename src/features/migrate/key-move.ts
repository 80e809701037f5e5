/** MIGRATE, between its handler and src/features/migrate. */

export interface KeyMoveOrder {
  host: string;
  port: number;
  /** At the target. */
  db: number;
  timeoutMs: number;
  copies: boolean;
  replaces: boolean;
  /** The arguments of AUTH; empty: none is sent. */
  credentials: string[];
  /** They exist, differ, and are in held shards. */
  keys: Buffer[];
}

/** What MIGRATE must know in a cluster, which provides it. */
export interface SlotRules {
  /** Returns true if this node owns the slot, and sends clients to the target for keys that it lacks. */
  isMigrating(slot: number): boolean;
  /** Is called under the latch. Returns true if a deletion in the slot will reach whoever owns it next. */
  mayDelete(slot: number): boolean;
}
