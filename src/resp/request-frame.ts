/**
 * Encodes a command's arguments as a RESP array of bulk strings. The arguments and the result are latin1 strings, one
 * character per byte.
 */
export function frameText(words: readonly (string | number)[]): string {
  let text = `*${words.length}\r\n`;
  for (const word of words) text += `$${String(word).length}\r\n${word}\r\n`;
  return text;
}

/** Works like `frameText`, and returns the bytes. */
export function frameOf(words: readonly (string | number)[]): Buffer {
  return Buffer.from(frameText(words), 'latin1');
}
