/**
 * The values of Session.replyMode (CLIENT REPLY). With `replica`, a reply would be taken for a part of the stream, so
 * it ends the connection instead.
 */
export const REPLY_MODE = { on: 0, off: 1, skipNext: 2, skipping: 3, replica: 4 } as const;
