import { CommandError } from '../../engine/api/command-error.ts';

export class SearchError extends CommandError {}

/** Returns the beginning of a client's text, for an error message. */
export function shown(text: string): string {
  return text.length > 100 ? `${text.slice(0, 100)}...` : text;
}

export function notSupported(what: string): SearchError {
  return new SearchError(`ERR ${shown(what)} is not supported`);
}
