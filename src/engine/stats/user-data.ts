/** Redacts user data from the log if the hide-user-data-from-log setting is enabled. */
import type { SettingsStore } from '../../config/settings-store.ts';

export const REDACTED = '*redacted*';

/**
 * Matches the message of a JavaScript or Node.js exception, up to its stack trace. Such a message can contain any value
 * that the failing code was processing.
 */
const RUNTIME_MESSAGE =
  /\b((?:Type|Range|Syntax|Reference|URI)Error(?: \[\w+\])?: ).*?(?=\n(?: {4}at |-{6} STACK TRACE)|$)/gs;

/** Returns true if keys and arguments must currently be redacted from the log. */
export function hidesUserData(settings: SettingsStore): boolean {
  return settings.flag('hide-user-data-from-log');
}

/**
 * Redacts the arguments that an error reply quotes. Arguments can themselves contain quotes, so everything from the
 * first quote onwards is removed.
 */
export function withoutArguments(error: string): string {
  return error.replace(/['"`].*/s, REDACTED);
}

/**
 * Returns a message for the log or standard error. If hide-user-data-from-log is enabled, redacts user data that may
 * have been inserted by code without access to the settings.
 */
export function shownText(settings: SettingsStore, text: string): string {
  return hidesUserData(settings) ? withoutKeyNotes(text.replace(RUNTIME_MESSAGE, `$1${REDACTED}`)) : text;
}

/**
 * Redacts the key in Skein's own error messages, which mention it as `(key 'name')`. Uses indexOf because a regular
 * expression could take quadratic time on a string produced by a script.
 */
function withoutKeyNotes(text: string): string {
  const [start, end] = [text.indexOf("(key '"), text.lastIndexOf("')")];
  return start < 0 || end < start ? text : `${text.slice(0, start)}(key ${REDACTED}${text.slice(end + 1)}`;
}
