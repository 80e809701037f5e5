/** The text of an ACL file: a line `user <name> <rules …>` for each user. */
import type { User } from './user.ts';
import type { UserLine, Users } from './users.ts';

const NOTHING_CHANGED = 'WARNING: ACL errors detected, no change to the previously active ACL rules was performed';

/** Texts are byte strings (latin1). Returns all errors as one text, as Redis does. `path` is for their beginnings. */
export function parseAclFile(text: string, path: string, users: Users): UserLine[] | string {
  const lines: UserLine[] = [];
  const names = new Set<string>();
  let errors = '';
  for (const [i, line] of text.split('\n').entries()) {
    const [keyword, name, ...rules] = line.split(/[ \t\r]+/).filter(Boolean);
    if (keyword === undefined) continue;
    const place = `${path}:${i + 1}`;
    if (keyword !== 'user' || name === undefined) {
      errors += `${place} should start with user keyword followed by the username. `;
    } else if (names.has(name)) {
      errors += `WARNING: Duplicate user '${name}' found on line ${i + 1}. `;
    } else {
      const errorText = users.check({ name, rules });
      if (errorText !== null) errors += `${place}: ${errorText.message}. `;
      names.add(name);
      lines.push({ name, rules });
    }
  }
  return errors === '' ? lines : errors + NOTHING_CHANGED;
}

/** As ACL LIST shows it. */
export function aclLine(user: User): string {
  return `user ${user.name} ${user.text}`;
}
