/** Thrown before a command's first change. Its message is the whole error reply, one byte per character. */
export class JsonError extends Error {}
