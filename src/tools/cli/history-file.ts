/**
 * The command history. It uses the same file as redis-cli, so both programs share it. Commands that may contain secrets
 * are not saved.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

const MAX_LINES = 1000;

/**
 * Returns the path in the environment variable `variable`, or else `name` in the home directory. Returns null if the
 * path is `/dev/null`, which disables the file.
 */
export function personalFile(variable: string, name: string): string | null {
  const path = process.env[variable] || join(homedir(), name);
  return path === '/dev/null' ? null : path;
}

/**
 * With a null path, the history is kept only in memory. The constructor trims the file to MAX_LINES. Write errors are
 * ignored.
 */
export class HistoryFile {
  /** The lines, oldest first. */
  readonly lines: string[];
  private readonly path: string | null;

  constructor(path: string | null) {
    this.path = path;
    this.lines = path === null ? [] : read(path);
    if (this.lines.length <= MAX_LINES) return;
    this.lines = this.lines.slice(-MAX_LINES);
    this.write((file) => writeFileSync(file, `${this.lines.join('\n')}\n`, { mode: 0o600 }));
  }

  add(line: string, words: readonly string[]): void {
    if (isSecret(words) || line === this.lines.at(-1)) return;
    this.lines.push(line);
    // Append instead of rewriting, because other sessions may write to the same file.
    this.write((file) => appendFileSync(file, `${line}\n`, { mode: 0o600 }));
  }

  private write(change: (path: string) => void): void {
    try {
      if (this.path !== null) change(this.path);
    } catch {
      // Ignore write errors, such as a read-only home directory. The history is then not persisted.
    }
  }
}

function read(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').split('\n').filter(Boolean);
  } catch {
    return [];
  }
}

const SECRET_SETTING = /^(master(auth|user)|tls-(client-)?key-file-pass|requirepass)$/;

/** Returns true if the command may contain a password. */
export function isSecret(words: readonly string[]): boolean {
  const [name, second, ...rest] = words.map((word) => word.toLowerCase());
  switch (name) {
    case 'auth':
      return true;
    case 'acl':
      return ['deluser', 'setuser', 'getuser'].includes(second);
    case 'config':
      return second === 'set' && rest.some((word) => SECRET_SETTING.test(word));
    case 'hello':
    case 'migrate':
      return rest.some((word) => word === 'auth' || word === 'auth2');
    default:
      return false;
  }
}
