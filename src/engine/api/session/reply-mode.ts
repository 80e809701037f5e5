/**
 * The values of Session.replyMode (CLIENT REPLY). In mode `replica`, a reply would be misread as part of the stream of
 * changes, so producing a reply closes the connection instead.
 */
export const REPLY_MODE = { on: 0, off: 1, skipNext: 2, skipping: 3, replica: 4 } as const;
