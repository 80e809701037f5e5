/** Some tests make up absolute paths such as `/work`, to which Windows adds a drive. */

/** Returns `text` with each absolute path of Windows in it written as on Unix, without its drive. */
export function withUnixPaths(text: string): string {
  return text.replace(/\b[A-Z]:(\\[^\s',:]*)/g, (_, path: string) => path.replaceAll('\\', '/'));
}
