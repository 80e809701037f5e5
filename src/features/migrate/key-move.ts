/** Types shared by the MIGRATE handler, the key transfer code and cluster mode. */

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
  /** The keys to migrate. They exist and are distinct, and the caller holds the latches of their shards. */
  keys: Buffer[];
}

/** The slot state that MIGRATE needs in cluster mode. The cluster feature implements it. */
export interface SlotRules {
  /**
   * Returns true if the slot is in the MIGRATING state: this node owns it, and redirects clients to the target for
   * missing keys.
   */
  isMigrating(slot: number): boolean;
  /** Returns true if a deletion in the slot will reach the slot's next owner. The caller must hold the latch. */
  mayDelete(slot: number): boolean;
}
