/** Keeps the data of users out of the log, if the setting hide-user-data-from-log says so. */
import type { SettingsStore } from '../../config/settings-store.ts';

export const REDACTED = '*redacted*';

/**
 * The message of an exception from JavaScript or Node.js, up to its stack. It can repeat any value that the failed code
 * had.
 */
const RUNTIME_MESSAGE =
  /\b((?:Type|Range|Syntax|Reference|URI)Error(?: \[\w+\])?: ).*?(?=\n(?: {4}at |-{6} STACK TRACE)|$)/gs;

/** Returns true if keys and arguments must be left out of the log, by the present value of the setting. */
export function hidesUserData(settings: SettingsStore): boolean {
  return settings.flag('hide-user-data-from-log');
}

/**
 * Returns an error reply without the arguments that it repeats. These are in quotes, and may contain quotes, so all
 * behind the first one goes.
 */
export function withoutArguments(error: string): string {
  return error.replace(/['"`].*/s, REDACTED);
}

/**
 * Returns a text for the log or for standard error, without the data that code which knows no settings may have put
 * into it.
 */
export function shownText(settings: SettingsStore, text: string): string {
  return hidesUserData(settings) ? withoutKeyNotes(text.replace(RUNTIME_MESSAGE, `$1${REDACTED}`)) : text;
}

/**
 * Skein's own errors name a key as `(key 'name')`. A pattern would take quadratic time on a text that a script has
 * made.
 */
function withoutKeyNotes(text: string): string {
  const [start, end] = [text.indexOf("(key '"), text.lastIndexOf("')")];
  return start < 0 || end < start ? text : `${text.slice(0, start)}(key ${REDACTED}${text.slice(end + 1)}`;
}
