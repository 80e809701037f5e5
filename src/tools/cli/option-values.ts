/** Parsing and error reporting for command-line option values. */
import { type ParseArgsOptionsConfig, parseArgs } from 'node:util';
import { splitWords, toByteString } from '../../config/settings-words.ts';

/** An error in the command line. Its message is shown to the user. */
export class UsageError extends Error {}

/** Returns the values of the options in `args`, as `util.parseArgs` does. Throws UsageError. */
export function parseOptions<Options extends ParseArgsOptionsConfig>(args: readonly string[], options: Options) {
  try {
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

/** Returns the integer at the start of the text, or 0, like atoi in C. */
export function leadingInteger(text: string): number {
  return Number.parseInt(text, 10) || 0;
}

/** Returns the integer at the start of the text. Throws UsageError unless it is from 0 to 65535. */
export function portNumber(text: string): number {
  const value = leadingInteger(text);
  if (value < 0 || value > 65535) throw new UsageError('Invalid server port.');
  return value;
}

/**
 * Removes the quotes and resolves the escapes of a quoted argument; an unquoted argument is unchanged. Returns a byte
 * string. Throws UsageError with `errorText` if the quoting is invalid.
 */
export function unquoted(word: string, errorText: string): string {
  const bytes = toByteString(word);
  if (!/^["']/.test(bytes)) return bytes;
  const words = splitWords(bytes);
  if (words?.length !== 1) throw new UsageError(errorText);
  return words[0];
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'Connection refused',
  ECONNRESET: 'Connection reset by peer',
  EPIPE: 'Broken pipe',
  ENOENT: 'No such file or directory',
  EACCES: 'Permission denied',
  ENOTFOUND: 'Name or service not known',
  EAI_AGAIN: 'Temporary failure in name resolution',
  ETIMEDOUT: 'Connection timed out',
};

/** Returns the strerror text for common system errors, or else the error's message. */
export function systemReason(error: Error): string {
  return REASONS[(error as NodeJS.ErrnoException).code ?? ''] ?? error.message;
}

/** Parses the value of an option that stands for a yes-or-no setting of the server. Throws UsageError. */
export function isYes(option: string, text = 'no'): boolean {
  if (!/^(yes|no)$/i.test(text)) throw new UsageError(`--${option} takes yes or no.`);
  return text.toLowerCase() === 'yes';
}

/** Throws UsageError if the value of --dir is empty, or if the option `other` is given too. */
export function checkDirectory(dir: string, other: string | undefined): void {
  if (dir === '') throw new UsageError('--dir needs a directory.');
  if (other !== undefined) throw new UsageError(`${other} cannot be used with --dir, which needs no address or login.`);
}
