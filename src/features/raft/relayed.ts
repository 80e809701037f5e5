/**
 * With Raft, a node passes commands on to the leader over a link (src/features/raft/proxy). These are the parts that
 * RaftClient knows.
 */

/**
 * RaftClient.linkState. `open`: the session stands for a client of another member. `refused`: it runs no command any
 * more.
 */
export const LINK_STATE = { none: 0, open: 1, refused: 2 } as const;

/** The state of relaying at the client's own node. */
export interface Relayed {
  /** True while replies of the leader are missing. No other reply may overtake them. */
  readonly isBusy: boolean;
  /** True if one of the unanswered commands may block. */
  readonly isBlocked: boolean;
  /** True if nothing is lost when the client's links close. */
  readonly isNeutral: boolean;
  endWatch(): void;
  /** Sends an error after the missing replies. */
  failLast(error: string): void;
  /** Runs when output has been sent to the client. */
  onOutputSent(): void;
  /** Closes the client's links. */
  end(): void;
}

/**
 * Returns the last error on a link whose reply has exceeded the output limit. Sending the command again would have the
 * same result.
 */
export function outputLimitError(nonce: string): string {
  return `OUTPUTLIMIT ${nonce}`;
}
