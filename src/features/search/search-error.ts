/** An error whose message is the reply to the command, with its code if it has one. Nothing may have changed when it is thrown. */
export class SearchError extends Error {}

/** Returns the beginning of a client's text, for an error message. */
export function shown(text: string): string {
  return text.length > 100 ? `${text.slice(0, 100)}...` : text;
}

export function notSupported(what: string): SearchError {
  return new SearchError(`ERR ${shown(what)} is not supported`);
}
