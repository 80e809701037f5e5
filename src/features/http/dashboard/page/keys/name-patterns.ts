/** Translates the text of the key filter to patterns for SCAN MATCH. */

/**
 * Returns the patterns to try in order, until one matches a key. Names often contain `[`, `?` and `\`, so at first only
 * `*` is a wildcard, and a text without `*` matches anywhere in a name. Then the text is tried as a pattern of KEYS.
 */
export function patternsOf(text: string): string[] {
  const literal = text.replace(/[?[\]\\]/g, '\\$&');
  const first = text.includes('*') ? literal : `*${literal}*`;
  return literal === text ? [first] : [first, text];
}
