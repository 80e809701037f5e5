/** With Raft, a node passes commands on to the leader over a link (src/features/raft/proxy). These are the parts that RaftClient knows. */

/** RaftClient.linkState. `open`: the session stands for a client of another member. `refused`: it runs no command any more. */
export const LINK_STATE = { none: 0, open: 1, refused: 2 } as const;

/** The client's side. */
export interface Relayed {
  /** Replies of the leader are missing. No other reply may overtake them. */
  readonly isBusy: boolean;
  /** One of these commands may block. */
  readonly isBlocked: boolean;
  /** Nothing is lost if its links close. */
  readonly isNeutral: boolean;
  endWatch(): void;
  /** Sends an error after the missing replies. */
  failLast(error: string): void;
  /** The client has taken output. */
  onOutputSent(): void;
  /** Closes its links. */
  end(): void;
}

/** The last words on a link whose reply has exceeded the output limit. Sending the command again would have the same result. */
export function outputLimitError(nonce: string): string {
  return `OUTPUTLIMIT ${nonce}`;
}
