/** Encodes a command as a RESP array. Its words, and the result, have one character per byte. */
export function frameText(words: readonly (string | number)[]): string {
  let text = `*${words.length}\r\n`;
  for (const word of words) text += `$${String(word).length}\r\n${word}\r\n`;
  return text;
}

/** Works like `frameText`, and returns the bytes. */
export function frameOf(words: readonly (string | number)[]): Buffer {
  return Buffer.from(frameText(words), 'latin1');
}
