/** Blocking writes to a standard stream that is a pipe. Node.js already writes to files and terminals that way. */

/**
 * Makes a write to `stream` wait while its pipe is full. Otherwise Node.js queues the output in memory, without a
 * limit.
 */
export function blockWhenFull(stream: NodeJS.WriteStream): void {
  (stream as { _handle?: { setBlocking?(isOn: boolean): void } })._handle?.setBlocking?.(true);
}
