import { CommandError } from '../../engine/api/command-error.ts';

/** An error of a search command. Its message is the error reply. */
export class SearchError extends CommandError {}

/** Truncates client-supplied text to 100 characters for use in an error message. */
export function shown(text: string): string {
  return text.length > 100 ? `${text.slice(0, 100)}...` : text;
}

/** Returns the error "ERR … is not supported". `what` is cut after 100 characters. */
export function notSupported(what: string): SearchError {
  return new SearchError(`ERR ${shown(what)} is not supported`);
}
