/**
 * Reads the files that people write in an editor: configuration, ACL and password files, and scripts. All strings are
 * byte strings (latin1), so a value keeps all its bytes.
 */

/** Strips a UTF-8 byte order mark from the start of a text. */
export function withoutByteOrderMark(text: string): string {
  return text.replace(/^\xef\xbb\xbf/, '');
}

/**
 * Decodes a file to a byte string and strips a UTF-8 byte order mark. Throws on UTF-16 and on NUL bytes, which would
 * truncate values.
 */
export function fileText(bytes: Uint8Array): string {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
  if (/^(\xff\xfe|\xfe\xff)/.test(text)) throw new Error('the text is in UTF-16: save it as UTF-8');
  const nul = text.indexOf('\0');
  if (nul >= 0) {
    const line = linesOf(text.slice(0, nul)).length;
    throw new Error(`line ${line} has a NUL byte: if the text is in UTF-16, save it as UTF-8`);
  }
  return withoutByteOrderMark(text);
}

/** Splits a text at LF, CRLF or CR. The last element is '' if the text ends with a line break. */
export function linesOf(text: string): string[] {
  return text.split(/\r\n|\r|\n/);
}

/** Returns the only line of a password file, ignoring blank lines, or '' if it has none. Throws if it has several. */
export function passwordIn(bytes: Uint8Array): string {
  const lines = linesOf(fileText(bytes));
  const [password = lines[0], ...others] = lines.filter((line) => /[^ \t]/.test(line));
  if (others.length > 0) throw new Error('the file contains more than one line');
  return password;
}

/** Returns a hint to append to the error of a line, if it has a likely cause that is hard to see, or ''. */
export function lineHint(line: string): string {
  if (/\xc2\xa0|\xe2\x80[\x80-\x8b\xaf]|\xef\xbb\xbf/.test(line) || line.includes('\x1b'))
    return '. The line contains a non-breaking space or an invisible character';
  if (/\xe2\x80[\x98-\x9e]/.test(line)) return '. The line contains typographic quotes: use " or \'';
  return /[ \t]#(?![0-9a-f]{64}|[ \t])/.test(line) ? ". A comment after a value must begin with '# '" : '';
}
