/**
 * With Raft, a node forwards commands to the leader over a relay link (src/features/raft/proxy). This file declares the
 * parts of the proxy that RaftClient uses.
 */

/**
 * The values of RaftClient.linkState. `open`: the session acts on behalf of a client of another member. `refused`: the
 * session no longer executes commands.
 */
export const LINK_STATE = { none: 0, open: 1, refused: 2 } as const;

/** The relay state on the node to which the client is connected. */
export interface Relayed {
  /** True while replies from the leader are outstanding. No other reply may be sent before them. */
  readonly isBusy: boolean;
  /** True if one of the unanswered commands may block, or waits because its leader was lost. */
  readonly isBlocked: boolean;
  /** True if the client's links can be closed without losing replies or state. */
  readonly isNeutral: boolean;
  endWatch(): void;
  /** Sends a final error after the outstanding replies. */
  failLast(error: string): void;
  /** See ClientState. */
  endInput(): void;
  /** Runs when output has been sent to the client. */
  onOutputSent(): void;
  /** Closes the client's links. */
  end(): void;
}

/**
 * Returns the final error sent on a relay link when a reply has exceeded the output buffer limit. Resending the command
 * would have the same result.
 */
export function outputLimitError(nonce: string): string {
  return `OUTPUTLIMIT ${nonce}`;
}

/** Returns the final error on a relay link whose leader was deposed. Only the log has the outcome of its requests. */
export function deposedError(nonce: string): string {
  return `DEPOSED ${nonce}`;
}
