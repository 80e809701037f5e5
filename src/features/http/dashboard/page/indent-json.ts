/** Indents JSON text for display. */

/** Deeper documents are not indented, because the output grows with the square of the depth. */
const MAX_DEPTH = 64;
/** Matches a string, an empty object or array, a punctuation character, or whitespace. */
const TOKEN = /"(?:[^"\\]|\\.)*"|[[{]\s*[\]}]|[[\]{},:]|\s+/g;

/**
 * Returns `text` indented by two spaces per level, or null if it is not a JSON object or array, or is nested too
 * deeply. Only whitespace changes. JSON.parse and JSON.stringify would round long numbers, and drop or reorder members.
 */
export function indentJson(text: string): string | null {
  if (!/^\s*[[{]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  let isTooDeep = false;
  const newLine = (): string => {
    isTooDeep ||= depth > MAX_DEPTH;
    return isTooDeep ? '' : `\n${'  '.repeat(depth)}`;
  };
  const indented = text.replace(TOKEN, (token) => {
    if (token === '{' || token === '[') {
      depth++;
      return token + newLine();
    }
    if (token === '}' || token === ']') {
      depth--;
      return newLine() + token;
    }
    if (token === ',') return token + newLine();
    if (token === ':') return ': ';
    return token.startsWith('"') ? token : token.replace(/\s/g, '');
  });
  return isTooDeep ? null : indented;
}
