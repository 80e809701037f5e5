/** Some tests use fictitious absolute paths such as `/work`, to which Windows adds a drive letter. */

/** Converts each absolute Windows path in `text` to a Unix path without the drive letter. */
export function withUnixPaths(text: string): string {
  return text.replace(/\b[A-Z]:(\\[^\s',:]*)/g, (_, path: string) => path.replaceAll('\\', '/'));
}
