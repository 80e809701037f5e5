/** The system log. Node.js has no Unix datagram sockets, so this calls syslog(3) through `node:ffi`. */
import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { libc } from '../libc.ts';

/** From <syslog.h>. */
const LOG_PID = 1;
const LOG_NDELAY = 8;
const FACILITY = { user: 1 << 3, local0: 16 << 3 } as const;
const PRIORITY = { debug: 7, verbose: 6, notice: 5, warning: 4 } as const;

export type Syslog = (level: keyof typeof PRIORITY, message: string) => void;

/** Returns a C string outside the JavaScript heap, where it does not move. */
function cString(text: string): Buffer {
  const bytes = newBuffer(Buffer.byteLength(text) + 128).fill(0);
  bytes.write(text.replaceAll('\0', ' '));
  return bytes;
}

/** Opens the system log with the facility `user` or `local0` to `local7`. Returns null without `node:ffi`. */
export function openSyslog(ident: string, facility: string): Syslog | null {
  const functions = libc();
  if (functions === null) return null;
  const { foreign, addressOf } = functions;
  // libc keeps the address of the identity, so it gets a copy that is never freed.
  const copyOf = foreign<bigint>('uint64', 'strdup', ['uint64']);
  const texts = { ident: cString(ident), format: cString('%s'), message: cString('') };
  const code = facility === 'user' ? FACILITY.user : FACILITY.local0 + (Number(facility.at(-1)) << 3);
  foreign('void', 'openlog', ['uint64', 'int32', 'int32'])(copyOf(addressOf(texts.ident)), LOG_PID | LOG_NDELAY, code);
  const syslog = foreign('void', 'syslog', ['int32', 'uint64', 'uint64']);
  return (level, message) => {
    texts.message = cString(message);
    syslog(PRIORITY[level], addressOf(texts.format), addressOf(texts.message));
  };
}
