/** Parses and writes the text of an ACL file, which has a line `user <name> <rules …>` for each user. */
import { lineHint, linesOf } from '../../config/typed-files.ts';
import type { ListedUser, UserLine, Users } from './users.ts';

const NOTHING_CHANGED = 'WARNING: ACL errors detected, no change to the previously active ACL rules was performed';

/**
 * Parses an ACL file. Returns its users, or all errors concatenated into one message, as Redis does. `text` is a byte
 * string (latin1). `path` is used only in error messages.
 */
export function parseAclFile(text: string, path: string, users: Users): UserLine[] | string {
  const lines: UserLine[] = [];
  const names = new Set<string>();
  let errors = '';
  for (const [i, line] of linesOf(text).entries()) {
    const [keyword, name, ...rest] = line.split(/[ \t]+/).filter(Boolean);
    if (keyword === undefined || keyword.startsWith('#')) continue;
    // A `#` that stands alone begins a comment, because it is not a valid rule.
    const rules = rest.includes('#') ? rest.slice(0, rest.indexOf('#')) : rest;
    const location = `${path}:${i + 1}`;
    if (keyword !== 'user' || name === undefined) {
      errors += `${location} should start with user keyword followed by the username${lineHint(line)}. `;
    } else if (names.has(name)) {
      errors += `WARNING: Duplicate user '${name}' found on line ${i + 1}. `;
    } else {
      const errorText = users.check({ name, rules });
      if (errorText !== null) errors += `${location}: ${errorText.message}${lineHint(line)}. `;
      names.add(name);
      lines.push({ name, rules });
    }
  }
  return errors === '' ? lines : errors + NOTHING_CHANGED;
}

/** Returns the user's line, as ACL LIST shows it. */
export function aclLine(user: ListedUser): string {
  return `user ${user.name} ${user.text}`;
}
